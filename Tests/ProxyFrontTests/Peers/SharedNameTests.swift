import ProxyFront
import PullThrough
import Support
import Testing

@Suite("Names shared with peers")
struct SharedNameTests {
    @Test(arguments: [
        ("go/golang.org/x/net@v0.34.0.zip", SharedName.immutable),
        ("go/golang.org/x/net@v0.34.0.mod", .immutable),
        ("go/golang.org/x/net@v0.34.0.info", .immutable),
        ("go/golang.org/x/net@master.info", .mutable),
        ("go/golang.org/x/net@list", .mutable),
        ("go/golang.org/x/net@latest", .mutable),
        ("go/golang.org/x/net@v0.34.0.txt", .own),
        ("go/golang.org/x/net@v0", .own),
        ("go/golang.org/x/net", .own),
        ("sumdb/sum.golang.org/lookup/golang.org/x/net@v0.34.0", .immutable),
        ("sumdb/sum.golang.org/tile/8/0/000", .immutable),
        ("sumdb/sum.golang.org/latest", .own),
        ("oci/docker.io/library/nginx:1.27", .mutable),
        ("oci/docker.io/library/nginx@sha256:\(String(repeating: "a", count: 64))", .link),
        ("oci-tags/docker.io/library/nginx", .mutable),
        ("oci-referrers/docker.io/library/nginx@sha256:\(String(repeating: "a", count: 64))", .mutable),
        ("oci-part/docker.io/library/nginx@sha256:\(String(repeating: "a", count: 64))", .own),
        ("missing/go/example.com/m@list", .mutable),
        ("pin/oci/docker.io/library/nginx:1.27", .own),
    ])
    func classifiesNamesAsImmutableStatedOrLocal(text: String, kind: SharedName) throws {
        #expect(try SharedNames.all().kind(of: ReferenceName(text)) == kind)
    }
}

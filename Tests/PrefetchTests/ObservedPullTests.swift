import OCI
import Prefetch
import Support
import Testing

/// Attribution in the cases that real clients cause only together with a particular store.
struct ObservedPullTests {
    /// An index whose platforms have their own base layers and share the top one.
    private struct Images {
        var documents: [Digest: Manifest] = [:]
        var manifests: [String: Digest] = [:]
        let index: Digest

        init() throws {
            var entries: [String] = []
            for architecture in ["amd64", "arm64"] {
                let layers = [architecture, "top"].map { Self.entry($0, "layer.v1.tar") }.joined(
                    separator: ",")
                let config = Self.entry("config-\(architecture)", "config.v1+json")
                let text = #"{"schemaVersion":2,"config":\#(config),"layers":[\#(layers)]}"#
                manifests[architecture] = Digest(of: text.utf8)
                documents[Digest(of: text.utf8)] = try Manifest(parsing: text.utf8)
                let platform = #","platform":{"os":"linux","architecture":"\#(architecture)"}"#
                entries.append(Self.entry(text, "manifest.v1+json", platform))
            }
            let text = #"{"schemaVersion":2,"manifests":[\#(entries.joined(separator: ","))]}"#
            index = Digest(of: text.utf8)
            documents[index] = try Manifest(parsing: text.utf8)
        }

        private static func entry(_ content: String, _ type: String, _ more: String = "") -> String {
            let digest = Digest(of: content.utf8)
            return
                #"{"mediaType":"application/vnd.oci.image.\#(type)","digest":"\#(digest)","size":100\#(more)}"#
        }
    }

    enum Event: Sendable {
        case index
        case manifest(String)
        case blob(String, Range<Int64> = 0..<100, isResumed: Bool = false)
        case failed(String)
    }

    static let cases: [([Event], [String])] = [
        ([.index, .manifest("arm64"), .blob("top")], ["arm64"]),
        ([.index, .manifest("amd64"), .manifest("arm64"), .blob("top")], ["amd64"]),
        ([.index, .manifest("amd64"), .manifest("arm64"), .blob("config-arm64"), .blob("top")], ["arm64"]),
        ([.index, .manifest("arm64"), .manifest("amd64"), .blob("arm64"), .blob("top")], ["arm64"]),
        (
            [.index, .manifest("arm64"), .manifest("amd64"), .blob("arm64"), .blob("amd64")],
            ["amd64", "arm64"]
        ),
        ([.index, .blob("arm64")], ["arm64"]),
        ([.blob("top"), .manifest("amd64")], []),
        ([.manifest("amd64"), .blob("config-amd64")], []),
        ([.manifest("amd64"), .blob("top", 50..<100), .blob("top", 0..<60)], ["amd64"]),
        ([.manifest("amd64"), .blob("top", 0..<99)], []),
        ([.manifest("amd64"), .blob("top", 50..<100, isResumed: true)], []),
        ([.manifest("amd64"), .blob("top"), .blob("amd64", 50..<100, isResumed: true)], ["amd64"]),
        ([.manifest("amd64"), .blob("top"), .blob("amd64", 50..<100)], []),
        ([.manifest("amd64"), .blob("top"), .failed("amd64")], []),
        ([.manifest("amd64"), .failed("top"), .blob("top")], ["amd64"]),
    ]

    @Test(arguments: cases)
    func attributesLayersToPlatforms(events: [Event], expected: [String]) throws {
        let images = try Images()
        var pull = ObservedPull(of: try ImageReference(parsing: "registry.test/app").repository)
        for event in events {
            switch event {
            case .index: pull.noteManifest(images.index, rights: PullRights())
            case .manifest(let name):
                pull.noteManifest(try #require(images.manifests[name]), rights: PullRights())
            case .blob(let name, let range, let isResumed):
                pull.noteBlob(Digest(of: name.utf8), ObservedPull.Delivery(range, isResumed: isResumed))
            case .failed(let name): pull.noteBlob(Digest(of: name.utf8), nil)
            }
        }
        let own = Platform(os: "linux", architecture: "amd64")
        let (outcome, settled) = pull.outcome(images.documents, preferring: own)
        #expect(Set(outcome.pulled.map(\.manifest)) == Set(expected.compactMap { images.manifests[$0] }))
        pull.forget(settled)
        #expect(pull.outcome(images.documents, preferring: own).0.pulled.isEmpty)
    }
}

import OCI
import Support

/// The empty image that the client script pulls as a check (docs/reference/client-script.md#the-final-check). Every tag
/// refers to the same index. Like a real image, it has a BuildKit attestation for each platform.
package struct BuiltInImage: Sendable {
    package struct Content: Sendable {
        package let type: String
        package let bytes: [UInt8]
        package let digest: Digest

        fileprivate init(_ type: String, _ bytes: some Sequence<UInt8>) {
            self.type = type
            self.bytes = Array(bytes)
            digest = Digest(of: self.bytes)
        }

        /// The members of the descriptor that refers to this content.
        fileprivate var members: String {
            #""mediaType":"\#(type)","digest":"\#(digest)","size":\#(bytes.count)"#
        }
    }

    /// The repository under every registry name. Docker Hub and GitHub allow no account with two hyphens in a row.
    package static let repository = "edgenode--builtin/check"
    package static let shared = BuiltInImage()

    private static let architectures = [
        "amd64", "arm64", "arm/v5", "arm/v6", "arm/v7", "386", "ppc64le", "s390x", "riscv64", "loong64",
        "mips64le",
    ]

    package let index: Content
    /// The list of referrers of any of the manifests.
    let referrers = BuiltInImage.manifest(MediaType.index, #""manifests":[]"#)
    private let contents: [Content]

    private init() {
        // Two zero blocks are an empty tar archive.
        let layer = Content("application/vnd.oci.image.layer.v1.tar", repeatElement(0, count: 1024))
        var contents = [layer]
        var entries: [String] = []
        var attestations: [String] = []
        for architecture in Self.architectures {
            let parts = architecture.split(separator: "/")
            let variant = parts.dropFirst().map { #","variant":"\#($0)""# }.joined()
            let platform = #""os":"linux","architecture":"\#(parts[0])"\#(variant)"#
            let config = Content(
                "application/vnd.oci.image.config.v1+json",
                #"{\#(platform),"config":{},"rootfs":{"type":"layers","diff_ids":["\#(layer.digest)"]}}"#.utf8
            )
            let manifest = Self.manifest(
                MediaType.manifest, #""config":{\#(config.members)},"layers":[{\#(layer.members)}]"#)
            contents += [config, manifest]
            entries.append(#"{\#(manifest.members),"platform":{\#(platform)}}"#)
            let (entry, provenance) = Self.attestation(of: manifest)
            contents += provenance
            attestations.append(entry)
        }
        entries += attestations
        index = Self.manifest(MediaType.index, #""manifests":[\#(entries.joined(separator: ","))]"#)
        self.contents = contents + [index]
    }

    /// Returns a provenance attestation in the form that `docker buildx build --push` adds to an image.
    private static func attestation(of image: Content) -> (entry: String, contents: [Content]) {
        let predicateType = "https://slsa.dev/provenance/v0.2"
        let platform = #""os":"unknown","architecture":"unknown""#
        let statement = Content(
            "application/vnd.in-toto+json",
            #"""
            {"_type":"https://in-toto.io/Statement/v0.1","predicateType":"\#(predicateType)",\#
            "subject":[{"name":"\#(repository)","digest":{"sha256":"\#(image.digest.hex)"}}],"predicate":{}}
            """#.utf8)
        let config = Content(
            "application/vnd.oci.image.config.v1+json",
            #"{\#(platform),"config":{},"rootfs":{"type":"layers","diff_ids":["\#(statement.digest)"]}}"#.utf8
        )
        let layer =
            #"{\#(statement.members),"annotations":{"in-toto.io/predicate-type":"\#(predicateType)"}}"#
        let attestation = manifest(MediaType.manifest, #""config":{\#(config.members)},"layers":[\#(layer)]"#)
        let entry = #"""
            {\#(attestation.members),"platform":{\#(platform)},"annotations":{\#
            "vnd.docker.reference.digest":"\#(image.digest)","vnd.docker.reference.type":"attestation-manifest"}}
            """#
        return (entry, [statement, config, attestation])
    }

    private static func manifest(_ type: String, _ members: String) -> Content {
        Content(type, #"{"schemaVersion":2,"mediaType":"\#(type)",\#(members)}"#.utf8)
    }

    package func content(_ digest: Digest) -> Content? { contents.first { $0.digest == digest } }
}

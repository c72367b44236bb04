import OCI
import Support

/// The empty image that the client script pulls as a check (Sources/Node/clients.md#the-final-check). Every tag
/// refers to the same index.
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
    private let contents: [Content]

    private init() {
        // Two zero blocks are an empty tar archive.
        let layer = Content("application/vnd.oci.image.layer.v1.tar", repeatElement(0, count: 1024))
        var contents = [layer]
        var entries: [String] = []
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
        }
        index = Self.manifest(MediaType.index, #""manifests":[\#(entries.joined(separator: ","))]"#)
        self.contents = contents + [index]
    }

    private static func manifest(_ type: String, _ members: String) -> Content {
        Content(type, #"{"schemaVersion":2,"mediaType":"\#(type)",\#(members)}"#.utf8)
    }

    package func content(_ digest: Digest) -> Content? { contents.first { $0.digest == digest } }
}

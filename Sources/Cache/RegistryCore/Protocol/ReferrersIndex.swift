import OCI
import Support

/// The image index that lists the referrers of a manifest (OCI distribution specification 1.1, "Listing
/// Referrers").
package struct ReferrersIndex: Sendable {
    private let descriptors: [Descriptor]

    package init(_ descriptors: [Descriptor]) { self.descriptors = descriptors }

    /// The encoded index. Annotations are copied verbatim as JSON.
    package var bytes: [UInt8] {
        var bytes = Array(#"{"manifests":["#.utf8)
        for (index, descriptor) in descriptors.enumerated() {
            bytes += (index == 0 ? "{" : ",{").utf8
            if !descriptor.annotations.isEmpty {
                bytes += #""annotations":"#.utf8
                bytes += descriptor.annotations.json
                bytes += ",".utf8
            }
            bytes += RegistryJSON.encode(Entry(descriptor)).dropFirst()
        }
        bytes += #"],"mediaType":"\#(MediaType.index)","schemaVersion":2}"#.utf8
        return bytes
    }

    private struct Entry: Encodable, Sendable {
        let mediaType: String
        let digest: String
        let size: Int64
        let artifactType: String?
        let platform: Platform?

        struct Platform: Encodable, Sendable {
            let os: String
            let architecture: String
            let variant: String?
        }

        init(_ descriptor: Descriptor) {
            mediaType = descriptor.mediaType
            digest = "\(descriptor.digest)"
            size = descriptor.size
            artifactType = descriptor.artifactType
            platform = descriptor.platform.map {
                Platform(os: $0.os, architecture: $0.architecture, variant: $0.variant)
            }
        }
    }
}

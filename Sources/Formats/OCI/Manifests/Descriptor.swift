import Support

/// A reference to content by media type, digest and size (OCI image specification 1.1, "Content
/// Descriptors").
public struct Descriptor: Hashable, Sendable {
    public var mediaType: String
    public var digest: Digest
    /// The size in bytes.
    public var size: Int64
    /// The platform of an index entry, if specified.
    public var platform: Platform?
    public var artifactType: String?
    public var annotations: Annotations
    /// External URLs from which the content must be downloaded; a registry may not store it at all (foreign
    /// layers).
    public var urls: [String]

    public init(
        mediaType: String, digest: Digest, size: Int64, platform: Platform? = nil,
        artifactType: String? = nil,
        annotations: Annotations = [:], urls: [String] = []
    ) {
        self.mediaType = mediaType
        self.digest = digest
        self.size = size
        self.platform = platform
        self.artifactType = artifactType
        self.annotations = annotations
        self.urls = urls
    }

    /// Whether clients download the layer from its own URL. Some registries have it anyway.
    package var isForeign: Bool { !urls.isEmpty }

    /// For a BuildKit attestation in an index, the digest of the entry whose provenance or contents it
    /// describes (https://docs.docker.com/build/metadata/attestations/attestation-storage/).
    package var attestedDigest: String? { annotations["vnd.docker.reference.digest"] }
}

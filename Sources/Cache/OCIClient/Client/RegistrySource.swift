import ChunkStore
import OCI
import PullThrough
import Support
import Upstream

/// The metadata that an upstream reported for a manifest.
public struct ManifestMetadata: Sendable, Equatable {
    /// `Docker-Content-Digest`; nil when the upstream does not send it.
    public var digest: Digest?
    public var mediaType: String
    /// In bytes, when announced.
    public var size: Int64?
    /// Public only when no credential was needed.
    public var access: Visibility
    /// The upstream that answered, as references and logs name it.
    public var origin: String
    /// `Edgenode-Tag-Time`, from a node that hosts the registry.
    public var tagTime: Int64?

    public init(
        digest: Digest?, mediaType: String, size: Int64?, access: Visibility, origin: String,
        tagTime: Int64? = nil
    ) {
        self.tagTime = tagTime
        self.digest = digest
        self.mediaType = mediaType
        self.size = size
        self.access = access
        self.origin = origin
    }
}

extension ManifestMetadata {
    /// Whether the response clearly describes a manifest. A page from a captive portal or a load balancer has
    /// neither a digest nor a manifest type.
    package var isOfManifest: Bool { digest != nil || MediaType.isManifest(mediaType) }
}

/// The metadata that an upstream reported for a blob.
public struct BlobMetadata: Sendable, Equatable {
    /// `Docker-Content-Digest`; nil when the upstream does not send it.
    public var digest: Digest?
    /// In bytes, when announced.
    public var size: Int64?
    /// Public only when no credential was needed.
    public var access: Visibility

    public init(digest: Digest?, size: Int64?, access: Visibility) {
        self.digest = digest
        self.size = size
        self.access = access
    }

    /// Returns whether the response clearly describes a cached blob: the size matches or, if there is no
    /// size, the digest does.
    package func isOf(_ digest: Digest, size cached: Int64) -> Bool {
        size.map { $0 == cached } ?? (self.digest == digest)
    }
}

/// A list from an upstream, with all pages merged.
public struct RegistryList<Element: Sendable>: Sendable {
    public var elements: [Element]
    public var access: Visibility
    public var origin: String

    public init(_ elements: [Element], access: Visibility, origin: String) {
        self.elements = elements
        self.access = access
        self.origin = origin
    }
}

/// The interface through which the endpoints query upstream registries (OCI distribution specification 1.1).
/// `RegistryClient` is the production implementation.
///
/// Every call throws `UpstreamFailure`. Statuses 401, 403 and 404 are thrown as `.refused`, and an exhausted
/// rate limit as `.refused` with status 429 and its `Retry-After`.
public protocol RegistrySource: Sendable {
    /// The identity of this node in requests to its parents, or nil if it is not part of a chain of nodes.
    var localHop: RequestChain.Hop? { get }

    /// Returns whether requests can be sent now. False while the registry is down or its
    /// rate limit is exhausted.
    func isAsked(_ registry: RegistryHost) -> Bool

    /// Sends a HEAD request for a manifest, which does not count against rate limits.
    /// - Parameter accept: the types that the client accepts, or empty for every type that the node knows.
    func head(
        _ reference: ManifestReference, of repository: Repository, accept: [String],
        as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> ManifestMetadata

    /// Downloads a manifest of at most `Manifest.limit` bytes. A manifest requested by digest is verified
    /// against it.
    func manifest(
        _ reference: ManifestReference, of repository: Repository, accept: [String],
        as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> (metadata: ManifestMetadata, bytes: [UInt8])

    /// Sends a HEAD request for a blob.
    func headBlob(
        _ digest: Digest, of repository: Repository, as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> BlobMetadata

    /// Returns the sources of a blob, in the order in which to try them.
    func blob(
        _ digest: Digest, of repository: Repository, as identity: UpstreamIdentity
    ) -> [any BodySource]

    /// Returns all tags of a repository.
    func tags(
        of repository: Repository, as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> RegistryList<String>

    /// Returns the referrers of a manifest from the referrers endpoint or, if the upstream has none, from the
    /// fallback tag (OCI distribution specification 1.1, "Unavailable Referrers API").
    func referrers(
        of digest: Digest, in repository: Repository, as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> RegistryList<Descriptor>
}

extension RegistrySource {
    public var localHop: RequestChain.Hop? { nil }
}

import ChunkStore
import HTTPFront
import PeerExchange
import Support
import Upstream

import struct FoundationEssentials.Date

/// A request for a body: its name, its sources and its verifier.
public struct FetchRequest: Sendable {
    /// The name under which the body is looked up, shared between requests and stored.
    public var name: ReferenceName
    /// The expected digest, if the body is named by its digest.
    public var expected: Digest?
    /// The maximum body size in bytes.
    public var limit: Int64
    /// The size in bytes, if a trusted source gives it in advance. An upstream that announces less has an
    /// incomplete body, and is treated like one whose response is cut short.
    public var size: Int64?
    /// A body up to this size, in bytes, is fetched whole when a range of it is requested.
    public var fillLimit: Int64
    public var contentType: String?
    /// The body's fixed visibility. If nil, the body is private if credentials were sent.
    public var access: Visibility?
    /// How to request the body from peers; nil if peers are not used.
    package var peers: PeerFetchRequest?
    /// Requests with the same key share a download.
    package var key: DownloadKey
    package var sources: [Fallback<any BodySource>]
    /// Whether only peers' statements map the name to this body. If so, a reference that this node's upstream
    /// returns in the meantime takes precedence.
    package var isStated = false
    /// Whether to ignore the cached content and fetch from the sources anyway.
    package var isRefresh = false
    /// Whether the caller waits for its first byte while the link is down. That is up to four minutes.
    package var waitsForLink = true
    /// Whether the caller reads the body. If not, a body that cannot be stored is not read from peers.
    var isRead = true
    /// When the name was created, for a replica of content pushed elsewhere. If nil, the time of storing is
    /// used.
    package var learned: Date?
    /// Creates the verifier for one attempt, and starts any work that can run alongside the transfer.
    package var verifier: @Sendable () -> any BodyVerifier
    /// Called once the body is in the store.
    package var stored: @Sendable (Reference) -> Void
    /// Called with the failure, or nil, when the download that this request has started ends, and with the failure when
    /// it begins to wait for the link. `isCutShort` says that a failure has ended responses that had begun.
    package var report: (@Sendable (FetchFailure?, _ isCutShort: Bool) -> Void)?

    package init(
        name: ReferenceName, expected: Digest? = nil, limit: Int64, size: Int64? = nil,
        fillLimit: Int64 = .max, contentType: String? = nil,
        access: Visibility? = nil, peers: PeerFetchRequest? = nil, key: DownloadKey? = nil,
        sources: [Fallback<any BodySource>],
        verifier: @escaping @Sendable () -> any BodyVerifier,
        stored: @escaping @Sendable (Reference) -> Void = { _ in }
    ) {
        self.name = name
        self.expected = expected
        self.limit = limit
        self.size = size
        self.fillLimit = fillLimit
        self.contentType = contentType
        self.access = access
        self.peers = peers
        self.key = key ?? DownloadKey(.name(name))
        self.sources = sources
        self.verifier = verifier
        self.stored = stored
    }
}

/// The information that a reader gets before the first byte.
package struct BodyHead: Sendable, Equatable {
    /// The size of the whole body in bytes, if upstream announced it.
    package let total: Int64?
    package let source: Origin
    /// Whether credentials were sent for the body, or its name is private.
    package var isPrivate: Bool

    /// Returns the source to report for a response.
    package func servedFrom(joined: Bool) -> Response.Source {
        if joined { return .inFlight }
        return if case .peers = source { .peer } else { .upstream }
    }
}

extension FetchRequest {
    /// Returns whether content that peers offer is private.
    func isPrivate(_ metadata: ContentMetadata) -> Bool {
        metadata.access == .private || peers?.loginOrigins.contains(metadata.origin.text) == true
    }

    /// Returns whether content that peers offer can be this body and may be served to its readers.
    func admits(_ metadata: ContentMetadata) -> Bool {
        if isPrivate(metadata), peers?.admitsPrivate != true { return false }
        if let size = metadata.size, size > limit { return false }
        return expected == nil || metadata.digest == nil || metadata.digest == expected
    }
}

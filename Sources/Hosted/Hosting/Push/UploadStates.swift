import OCI
import Support
import Synchronization
import Upstream

/// The state of one blob's upload to an upstream registry, which is kept between attempts.
struct UploadState: Sendable {
    /// An upload that the registry has opened.
    struct Session: Sendable {
        var url: UpstreamURL
        /// The number of bytes that the registry last reported.
        var offset: Int64 = 0
        /// The length of the last chunk, unless the registry accepted it.
        var pendingLength: Int64 = 0
        /// Whether the connection failed during that chunk.
        var wasInterrupted = false
        /// Whether a request carried only a part of the blob.
        var isSplit = false
        /// Whether the session has survived a failure.
        var isResumed = false
        /// The number of consecutive progress queries without a response.
        var unansweredQueries = 0
        /// The number of internal errors of the registry since the last accepted chunk.
        var serverErrors = 0
    }

    var session: Session?
    /// The number of sessions that the registry discarded after an interruption.
    var lostSessions = 0
    var chunks = ChunkSizer()
    var stalls = StallDetector()
}

/// The unfinished uploads to upstream registries. One task at a time works on each.
final class UploadStates: Sendable {
    private struct Uploads {
        var states: [Digest: UploadState] = [:]
        var stall: UploadStall?
    }

    private let repositories = Mutex<[Repository: Uploads]>([:])

    subscript(repository: Repository, digest: Digest) -> UploadState? {
        get { repositories.withLock { $0[repository]?.states[digest] } }
        set { repositories.withLock { $0[repository, default: Uploads()].states[digest] = newValue } }
    }

    func report(_ stall: UploadStall, in repository: Repository) {
        repositories.withLock { repositories in
            guard stall.backoff > repositories[repository]?.stall?.backoff ?? .zero else { return }
            repositories[repository, default: Uploads()].stall = stall
        }
    }

    /// Returns the stall with the longest backoff that was reported since the last call.
    func takeStall(in repository: Repository) -> UploadStall? {
        repositories.withLock { $0[repository]?.stall.take() }
    }

    func removeAll(in repository: Repository) { repositories.withLock { $0[repository] = nil } }
}

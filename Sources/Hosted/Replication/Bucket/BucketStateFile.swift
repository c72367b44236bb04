import ChunkStore
import Logging
import Support
import Synchronization

/// The file `bucket.json` in the store: what the node remembers about its bucket across restarts.
final class BucketStateFile: Sendable {
    struct State: Codable, Equatable, Sendable {
        /// The bucket whose log the store has read.
        var location: String?
        /// The node's `BucketIdentity` at that time, and its role.
        var identity: String?
        var role: BucketRole?
        /// The digests of the blobs that are missing or corrupt in the bucket.
        var lost: [String] = []
    }

    /// Whether the file existed at the start. A store of 0.3.0 has none.
    let existed: Bool
    private let logger: Logger
    private let file: StateFile
    private let states: Mutex<(current: State, saved: State?)>
    private let writing = AsyncMutex()

    init(in environment: StoreEnvironment, logger: Logger) async {
        let file = StateFile(environment.layout.root + "/bucket.json")
        var state: State?
        do { state = try await file.load(State.self) } catch {
            logger.warning(
                "\(file.path) is unreadable and will be replaced; run `edgenode verify` to find the bucket's lost blobs again"
            )
            state = State()
        }
        (self.logger, self.file, existed) = (logger, file, state != nil)
        states = Mutex((state ?? State(), state))
    }

    var state: State { states.withLock { $0.current } }

    /// Changes the state, and creates the file if it is missing. After a failure, the next call writes it again.
    func update(_ change: (inout State) -> Void = { _ in }) async {
        await writing.locked {
            let (before, saved) = states.withLock { $0 }
            var next = before
            change(&next)
            states.withLock { $0.current = next }
            guard next != saved else { return }
            do {
                try await file.save(json: next, formatting: [])
                states.withLock { $0.saved = next }
            } catch {
                if next != before { logger.warning("failed to save the state of the bucket: \(error)") }
            }
        }
    }
}

import ChunkStore
import Glibc
import LayerDelta
import Support
import Synchronization

/// The directory of deltas that this node has computed or received. Everything in it can be computed or fetched again.
final class DeltaCache: Sendable {
    enum Stage: String {
        case computing = ".tmp"
        /// Kept across restarts, so that the transfer can be resumed.
        case receiving = ".part"
        case complete = ".delta"
        /// The result of the reproducibility check of a target, which all its deltas share.
        case recipe = ".recipe"
    }

    private static let lifetime: Int64 = 3 * 86_400
    /// A delta that was used this recently, in seconds, is kept even above the size limit.
    private static let grace: Int64 = 600
    private static let sizeLimit: Int64 = 4 << 30
    private static let recipeLimit: Int64 = 4 << 20

    private let directory: String
    private let store: ChunkStore
    /// The files that are being written.
    private let writing = Mutex<Set<String>>([])

    init(directory: String, store: ChunkStore) { (self.directory, self.store) = (directory, store) }

    private var io: BlockingPool { store.environment.pool }

    var space: ScratchSpace {
        ScratchSpace(directory: directory, reserve: store.environment.configuration.freeSpaceFloor)
    }

    private func path(_ key: String, _ stage: Stage) -> String { "\(directory)/\(key)\(stage.rawValue)" }

    /// Creates the directory if it is missing.
    func prepare() async { _ = try? await io.run { mkdir(self.directory, 0o700) } }

    /// Opens a complete delta, and records its use.
    func complete(_ key: String, _ stage: Stage = .complete) async -> DeltaFile? {
        try? await io.run { [self] in
            let delta = try DeltaFile(
                path: path(key, stage), flags: O_RDONLY, isComplete: true, space: space, io: io)
            futimens(delta.file.descriptor, nil)
            return delta
        }
    }

    func recipe(of target: Digest, _ format: DeltaFormat) async -> [UInt8]? {
        guard let file = await complete(Self.key(target, format), .recipe), file.size <= Self.recipeLimit
        else { return nil }
        return try? await file.read(0..<file.size)
    }

    /// The encoder ignores an incomplete recipe, so a failure only repeats the check.
    func save(recipe: [UInt8], of target: Digest, _ format: DeltaFormat) async {
        let key = Self.key(target, format)
        guard let file = try? await begin(key, .recipe) else { return }
        try? await file.append(recipe)
        writing.withLock { _ = $0.remove(path(key, .recipe)) }
    }

    private static func key(_ target: Digest, _ format: DeltaFormat) -> String {
        "v\(format.rawValue)-\(target.hex)"
    }

    func hasPartial(of target: Digest) async -> Bool {
        let names = try? await io.run { self.names() }
        return names?.contains { $0.hasPrefix(DeltaRequest.keyPrefix(target)) } ?? false
    }

    /// Opens a delta for writing. Call `end` afterwards.
    /// - Returns: nil if it is already being written.
    func begin(_ key: String, _ stage: Stage) async throws -> DeltaFile? {
        let path = path(key, stage)
        guard writing.withLock({ $0.insert(path).inserted }) else { return nil }
        await prepare()
        do {
            let flags = O_RDWR | O_CREAT | (stage == .receiving ? 0 : O_TRUNC)
            return try await io.run { [self] in
                try DeltaFile(path: path, flags: flags, isComplete: false, space: space, io: io)
            }
        } catch {
            writing.withLock { _ = $0.remove(path) }
            throw error
        }
    }

    enum Outcome { case complete, interrupted, useless }

    func end(_ delta: DeltaFile, _ key: String, _ stage: Stage, _ outcome: Outcome) async {
        let path = path(key, stage)
        _ = try? await io.run { [self] in
            if outcome == .complete, fsync(delta.file.descriptor) == 0 {
                rename(path, self.path(key, .complete))
            } else if outcome != .interrupted || delta.size == 0 {
                unlink(path)
            }
        }
        writing.withLock { _ = $0.remove(path) }
        await trim()
    }

    func remove(_ key: String) async { _ = try? await io.run { unlink(self.path(key, .complete)) } }

    /// Removes expired deltas, and the least recently used ones above the size limit.
    /// - Parameter all: whether to remove everything that is not being written.
    func trim(all: Bool = false) async {
        let capacity = store.environment.configuration.capacity
        _ = try? await io.run { [self] in
            let files = names().compactMap { name -> (path: String, age: Int64, size: Int64)? in
                var status = stat()
                let path = "\(directory)/\(name)"
                guard lstat(path, &status) == 0, !writing.withLock({ $0.contains(path) }) else { return nil }
                return (path, abs(Int64(time(nil) - status.st_mtim.tv_sec)), Int64(status.st_size))
            }
            var room = capacity > 0 ? min(capacity / 10, Self.sizeLimit) : Self.sizeLimit
            for file in files.sorted(by: { $0.age < $1.age }) {
                room -= file.size
                let isExpired = file.age > (room < 0 ? Self.grace : Self.lifetime)
                if all || isExpired || file.path.hasSuffix(Stage.computing.rawValue) { unlink(file.path) }
            }
        }
    }

    /// Blocks.
    private func names() -> [String] { (try? store.environment.files.list(directory)) ?? [] }
}

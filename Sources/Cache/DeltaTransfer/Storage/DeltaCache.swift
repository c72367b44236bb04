import ChunkStore
import Glibc
import LayerDelta
import Support
import Synchronization

/// The directory of deltas that this node has computed or received. Everything in it can be computed or fetched again,
/// so it counts as part of the store, which evicts it when space is short.
final class DeltaCache: EvictableDeltas {
    enum Stage: String {
        case computing = ".tmp"
        /// Kept across restarts, so that the transfer can be resumed.
        case receiving = ".part"
        case complete = ".delta"
        /// The result of the reproducibility check of a target, which all its deltas share.
        case recipe = ".recipe"
    }

    private static let lifetime: Int64 = 3 * 86_400
    /// A delta that was used this recently, in seconds, is kept even above the size limit, and is evicted last.
    private static let grace: Int64 = 600
    private static let sizeLimit: Int64 = 4 << 30
    private static let recipeLimit: Int64 = 4 << 20
    /// Trimming lists the whole directory, so it waits until this many bytes have been added.
    private static let trimInterval: Int64 = 1 << 20

    private let addedBytes = Mutex<Int64>(0)
    private let directory: String
    private let store: ChunkStore
    /// The files that are being written.
    private let writing = Mutex<Set<String>>([])
    /// The space of each file, by path. Files are created, renamed and deleted under this lock, so it blocks.
    private let spaces = Mutex<[String: TemporarySpace]>([:])

    init(directory: String, store: ChunkStore) {
        (self.directory, self.store) = (directory, store)
        store.setDeltaCache(self)
    }

    private var io: BlockingPool { store.environment.pool }

    /// - Parameter subject: the layer for which the temporary files are needed.
    func scratchSpace(for subject: Digest?) -> ScratchSpace {
        ScratchSpace(directory: directory) { [store] in TemporarySpace(in: store, for: subject) }
    }

    private func path(_ key: String, _ stage: Stage) -> String { "\(directory)/\(key)\(stage.rawValue)" }

    /// Creates the directory if it is missing.
    func prepare() async { _ = try? await io.run { mkdir(self.directory, 0o700) } }

    /// Opens a complete delta, and records its use.
    func complete(_ key: String, _ stage: Stage = .complete) async -> DeltaFile? {
        try? await io.run { [self] in
            let delta = try open(path(key, stage), flags: O_RDONLY, for: nil)
            futimens(delta.file.descriptor, nil)
            return delta
        }
    }

    /// Opens a file, and counts its bytes unless they are counted already. Blocks.
    private func open(_ path: String, flags: Int32, for subject: Digest?) throws -> DeltaFile {
        try spaces.withLock { spaces in
            let isComplete = flags == O_RDONLY
            let known = isComplete ? spaces[path] : nil
            let space = known ?? TemporarySpace(in: store, for: subject)
            let delta = try DeltaFile(path: path, flags: flags, isComplete: isComplete, space: space, io: io)
            if known == nil { space.adopt(delta.size) }
            spaces[path] = space
            return delta
        }
    }

    /// Blocks.
    private func delete(_ path: String) {
        spaces.withLock { spaces in
            if unlink(path) == 0 || errno == ENOENT { spaces[path] = nil }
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
        guard let file = try? await begin(key, .recipe, for: target) else { return }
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
    func begin(_ key: String, _ stage: Stage, for target: Digest) async throws -> DeltaFile? {
        let path = path(key, stage)
        guard writing.withLock({ $0.insert(path).inserted }) else { return nil }
        await prepare()
        do {
            let flags = O_RDWR | O_CREAT | (stage == .receiving ? 0 : O_TRUNC)
            return try await io.run { try self.open(path, flags: flags, for: target) }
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
                let complete = self.path(key, .complete)
                spaces.withLock { spaces in
                    guard rename(path, complete) == 0 else { return }
                    (spaces[path], spaces[complete]) = (nil, delta.space)
                }
            } else if outcome != .interrupted || delta.size == 0 {
                delete(path)
            }
        }
        writing.withLock { _ = $0.remove(path) }
        let isDue = addedBytes.withLock { added in
            added += delta.size
            guard added >= Self.trimInterval else { return false }
            added = 0
            return true
        }
        if isDue { await trim() }
    }

    func remove(_ key: String) async { _ = try? await io.run { self.delete(self.path(key, .complete)) } }

    /// Removes expired deltas, and the least recently used ones above the size limit.
    /// - Parameter all: whether to remove everything that is not being written.
    func trim(all: Bool = false) async {
        let capacity = store.environment.configuration.capacity
        _ = try? await io.run { [self] in
            var room = capacity > 0 ? min(capacity / 10, Self.sizeLimit) : Self.sizeLimit
            for file in idleFiles() {
                room -= file.size
                let isExpired = file.age > (room < 0 ? Self.grace : Self.lifetime)
                if all || isExpired || file.path.hasSuffix(Stage.computing.rawValue) { delete(file.path) }
            }
        }
    }

    func evict(includesRecent: Bool, while isNeeded: () -> Bool) {
        for file in idleFiles().reversed() {
            // The bytes of an interrupted transfer would have to cross the WAN again.
            let isRecent = file.age <= Self.grace || file.path.hasSuffix(Stage.receiving.rawValue)
            guard includesRecent || !isRecent else { continue }
            guard isNeeded() else { return }
            if !isBeingWritten(file.path) { delete(file.path) }
        }
    }

    private func isBeingWritten(_ path: String) -> Bool { writing.withLock { $0.contains(path) } }

    /// Lists the files that are not being written, most recently used first. It also counts the files of an earlier
    /// run, and stops counting those that have disappeared. Blocks.
    private func idleFiles() -> [(path: String, age: Int64, size: Int64)] {
        spaces.withLock { spaces in
            let paths = Set(names().map { "\(directory)/\($0)" })
            spaces = spaces.filter { paths.contains($0.key) }
            var files: [(path: String, age: Int64, size: Int64)] = []
            for path in paths {
                var status = stat()
                guard lstat(path, &status) == 0, !isBeingWritten(path) else { continue }
                let size = Int64(status.st_size)
                if spaces[path] == nil {
                    spaces[path] = TemporarySpace(in: store)
                    spaces[path]?.adopt(size)
                }
                files.append((path, abs(Int64(time(nil) - status.st_mtim.tv_sec)), size))
            }
            return files.sorted { $0.age < $1.age }
        }
    }

    /// Blocks.
    private func names() -> [String] { (try? store.environment.files.list(directory)) ?? [] }
}

extension TemporarySpace: ScratchReservation {
    package func reserve(_ bytes: Int64) throws(DeltaError) {
        do { try growBlocking(by: bytes) } catch {
            throw error as? StoreError == .noSpace ? .noSpace : .failed("\(error)")
        }
    }

    package func freeSpace(for bytes: Int64) -> Bool { makeSpaceBlocking(for: bytes) }
}

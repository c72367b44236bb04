internal import ChunkStore
internal import Logging
package import Support
internal import Synchronization

/// Remembers two facts that the store forgets: the module zips that it has lost, and the manifests that tags have
/// pointed at (Sources/Node/state-formats.md, "Name history").
package final class NameHistory: Sendable {
    /// The number of keys that are kept at least. The oldest are forgotten first.
    private static let limit = 32_768
    private static let version: UInt8 = 1

    private struct State {
        var order: [PartKey] = []
        var keys: Set<PartKey> = []
        var isSaved = true

        mutating func insert(_ key: PartKey) {
            guard keys.insert(key).inserted else { return }
            order.append(key)
            isSaved = false
            guard order.count >= 2 * limit else { return }
            order.removeFirst(limit)
            keys = Set(order)
        }
    }

    private let file: StateFile
    private let logger: Logger
    private let state = Mutex(State())

    init(path: String, logger: Logger) {
        file = StateFile(path)
        self.logger = logger
    }

    /// The keys of the zips' names and of the manifests' links.
    var keys: Set<PartKey> { state.withLock { $0.keys } }

    func note(_ event: StoreEvent) {
        var keys: [PartKey] = []
        if case .unnamed(let names) = event {
            keys = names.filter { $0.text.hasSuffix(".zip") && $0.text.hasPrefix("go/") }
                .map { PartKey(name: $0.text) }
        } else if case .named(let references) = event {
            keys = references.compactMap { reference in
                ImageName(reference.name.text).flatMap {
                    $0.tag == nil ? nil : PartKey(reference.digest, in: $0.repository)
                }
            }
        }
        if !keys.isEmpty { state.withLock { for key in keys { $0.insert(key) } } }
    }

    /// Returns the keys of a saved history.
    package static func keys(in bytes: [UInt8]) throws(WireError) -> [PartKey] {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == version else { throw .malformed("unknown version") }
        var keys: [PartKey] = []
        while !reader.isAtEnd { keys.append(PartKey(rawValue: try reader.read())) }
        return keys
    }

    func load() async {
        do {
            guard let saved = try await file.load().map(Self.keys(in:)) else { return }
            state.withLock { state in
                let recent = state.order
                state = State()
                for key in saved + recent { state.insert(key) }
                state.isSaved = recent.isEmpty
            }
        } catch {
            logger.warning(
                "failed to read the name history; the node starts a new one",
                metadata: ["file": "\(file.path)", "reason": "\(error)"])
        }
    }

    /// Writes the history if it has changed.
    func save() async {
        let keys: [PartKey]? = state.withLock { state in
            defer { state.isSaved = true }
            return state.isSaved ? nil : state.order
        }
        guard let keys else { return }
        var writer = WireWriter()
        writer.write(Self.version)
        for key in keys { writer.write(key.rawValue) }
        // A full disk is reported by the store. The next change writes the history again.
        do { try await file.save(writer.bytes) } catch {
            logger.debug("failed to save the name history: \(error)")
        }
    }
}

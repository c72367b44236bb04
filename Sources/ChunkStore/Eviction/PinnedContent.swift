import Support
import Synchronization

/// Returns the digests that pinned names protect in addition to their own blobs, such as everything that a
/// pinned image lists. Called with all pinned references before anything is evicted.
public typealias PinClosure = @Sendable (_ pinned: [Reference]) async throws -> Set<Digest>

/// A snapshot of the content that pins protect from eviction.
struct PinnedContent: Sendable {
    let patterns: [TextPattern]
    /// The digests returned by the `PinClosure`.
    let reached: Set<Digest>
    let originals: Originals

    static let nothing = PinnedContent(patterns: [], reached: [], originals: Originals(areExpected: false))

    /// Whether a name that points at `digest` is protected.
    func keeps(_ name: String, _ digest: Digest) -> Bool {
        reached.contains(digest) || originals.isOriginal(digest) || patterns.contains { $0.matches(name) }
    }
}

/// Computes the content that pins and the configuration protect from eviction.
final class PinResolver: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    let pinReach = Mutex(Reach())

    /// A closure that is stored directly in a `Mutex` is wrapped in another thunk at every access.
    struct Reach {
        var closure: PinClosure?
    }

    init(environment: StoreEnvironment, index: StoreIndex) {
        self.environment = environment
        self.index = index
    }

    /// Returns the configured `kept` patterns followed by the pinned ones.
    func pinPatterns(_ connection: SQLiteConnection) throws(StoreError) -> [TextPattern] {
        let pinned = try connection.pinPatterns()
        return environment.configuration.kept.map { TextPattern($0) } + pinned
    }

    /// Returns the pins and their closure. Reuses `last` if the patterns have not changed.
    func pinnedContent(since last: PinnedContent? = nil) async throws -> PinnedContent {
        let pins = try await index.readers.read { try $0.pinPatterns() }
        // Configured `kept` patterns protect by name only and need no closure.
        let patterns = environment.configuration.kept.map { TextPattern($0) } + pins
        if let last, last.patterns == patterns { return last }
        guard !pins.isEmpty, let reach = pinReach.withLock({ $0.closure }) else {
            return PinnedContent(patterns: patterns, reached: [], originals: environment.originals)
        }
        let pinned = try await index.readers.read { connection in
            let withheld = try connection.withheldPrefixes().flatMap {
                try Self.references(matching: pins, below: $0, connection)
            }
            return (served: try Self.references(matching: pins, below: "", connection), withheld: withheld)
        }
        let reached = try await reach(pinned.served + pinned.withheld).union(pinned.withheld.map(\.digest))
        return PinnedContent(patterns: patterns, reached: reached, originals: environment.originals)
    }

    /// Returns the blobs that pins protect, the smallest first. Originals count only if they are also pinned.
    func pinnedBlobs() async throws -> [BlobRow] {
        let reached = try await pinnedContent().reached
        return try await index.readers.read { connection in
            let named = try Self.references(matching: try connection.pinPatterns(), below: "", connection)
            return try reached.union(named.map(\.digest)).compactMap { try connection.blob($0) }
        }.sorted { ($0.size, $0.id) < ($1.size, $1.id) }
    }

    /// Returns the space that pinned and kept blobs take. A chunk that several of them share counts once.
    func pinnedBytes() async throws -> Int64 {
        let pins = try await pinnedContent()
        return try await index.readers.read { connection in
            let named = try Self.references(matching: pins.patterns, below: "", connection)
            var bytes = Int64(0)
            var counted = Set<Int64>()
            for digest in pins.reached.union(named.map(\.digest)) {
                guard let row = try connection.blob(digest) else { continue }
                guard row.location == .recipe, let recipe = try connection.recipe(blob: row.id) else {
                    bytes += row.size
                    continue
                }
                bytes += recipe.record.length
                for (number, chunk) in try connection.chunks(in: recipe.runs)
                where counted.insert(number).inserted {
                    bytes += chunk.record.length
                }
            }
            return bytes
        }
    }

    /// Returns the references whose names match after a prefix, with the rest as their names.
    private static func references(
        matching pins: [TextPattern], below prefix: String, _ connection: SQLiteConnection
    ) throws -> [Reference] {
        var pinned: [ReferenceName: Reference] = [:]
        for pattern in pins {
            for var reference in try connection.references(prefix: prefix + pattern.prefix) {
                if !prefix.isEmpty, let name = WithheldName(reference.name) { reference.name = name.original }
                if pattern.matches(reference.name.text) { pinned[reference.name] = reference }
            }
        }
        return pinned.values.sorted { $0.name.text < $1.name.text }
    }
}

extension TextPattern {
    /// The literal prefix of every matching name.
    var prefix: String { String(text.prefix { $0 != "*" && $0 != "?" }) }
}

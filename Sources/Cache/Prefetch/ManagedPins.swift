import ChunkStore
import Logging
import Support

/// The pins that the node creates itself, for rollouts and running images. Each has one or more owners, and is removed
/// with its last owner. A pin that an operator made is never removed.
package actor ManagedPins {
    private struct Ledger: Codable, Equatable {
        var owners: [String: Set<String>] = [:]
        /// The pins that no operator has made.
        var created: Set<String> = []
    }

    /// Protects the hosted names that an owner uses from deletion.
    package typealias Protector = @Sendable (_ names: Set<String>, _ owner: String) async throws -> Void

    package nonisolated let store: ChunkStore
    private let protect: Protector?
    private let file: MirroredFile<Ledger>
    private let lock = AsyncMutex()
    private var ledger = Ledger()

    /// Blocks.
    package init(_ store: ChunkStore, file: String, logger: Logger, protect: Protector? = nil) {
        (self.store, self.file, self.protect) = (store, MirroredFile(file, logger: logger), protect)
        do { ledger = try self.file.read() ?? Ledger() } catch {
            logger.error(
                "failed to read \(file); the pins of earlier rollouts stay until you run edgenode unpin: \(error)"
            )
        }
    }

    /// Makes `patterns` the only pins of an owner, and restores any that are missing.
    /// - Parameter tags: the reference names of tags that may move, but must not be deleted.
    package func set(_ patterns: Set<String>, tags: Set<String> = [], for owner: String) async throws {
        try await lock.locked { @Sendable in
            try await self.update(patterns, owner)
            try await self.protect?(patterns.union(tags), owner)
        }
    }

    private func update(_ patterns: Set<String>, _ owner: String) async throws {
        if patterns.isEmpty, ledger.owners[owner] == nil { return }
        let added = patterns.subtracting(try await store.pins())
        var next = ledger
        next.owners[owner] = patterns
        next.created.formUnion(added)
        // A pin is in the ledger before it exists and until it is gone, so that a crash leaves no orphan.
        try await save(next)
        let unused = next.owners.values.reduce(next.created) { $0.subtracting($1) }
        if !added.isEmpty || !unused.isEmpty { try await store.changePins(adding: added, removing: unused) }
        next.created.subtract(unused)
        if patterns.isEmpty { next.owners[owner] = nil }
        try await save(next)
    }

    /// Adds an operator's pin, which stays even if an owner has made it too.
    package func pin(_ pattern: String) async throws {
        try await lock.locked { @Sendable in
            try await self.disown(pattern)
            try await self.store.pin(pattern)
        }
    }

    /// Passes the operator's pins to `review`, and removes those that it returns.
    package func reviewOperatorPins(_ review: @Sendable ([String]) async throws -> Set<String>) async throws {
        try await lock.locked { @Sendable in
            let created = await self.created
            let removed = try await review(try await self.store.pins().filter { !created.contains($0) })
            if !removed.isEmpty { try await self.store.changePins(adding: [], removing: removed) }
        }
    }

    private func disown(_ pattern: String) async throws {
        var next = ledger
        next.created.remove(pattern)
        try await save(next)
    }

    /// The pins that no operator has made.
    package var created: Set<String> { ledger.created }

    package func operatorPin(matching name: ReferenceName) async throws -> String? {
        try await store.pins().first { !ledger.created.contains($0) && TextPattern($0).matches(name.text) }
    }

    private func save(_ next: Ledger) async throws {
        guard next != ledger else { return }
        try await file.save(next)
        ledger = next
    }
}

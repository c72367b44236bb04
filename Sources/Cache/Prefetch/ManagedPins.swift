import ChunkStore
import Holds
import Logging
import Support

/// The table of holds on a node's store. A pin has one or more owners, and is removed with the last of them.
package actor ManagedPins {
    /// Protects the hosted names that an owner uses from deletion.
    package typealias Protector = @Sendable (_ names: Set<String>, _ owner: HoldOwner) async throws -> Void

    package nonisolated let store: ChunkStore
    private let protect: Protector?
    private let file: MirroredFile<HoldLedger>
    private let lock = AsyncMutex()
    private var ledger = HoldLedger()

    /// Blocks.
    package init(_ store: ChunkStore, file: String, logger: Logger, protect: Protector? = nil) {
        self.store = store
        self.file = MirroredFile(file, logger: logger)
        self.protect = protect
        do { ledger = try self.file.read() ?? HoldLedger() } catch {
            logger.error(
                "failed to read \(file); the pins of earlier rollouts stay until you run edgenode unpin: \(error)"
            )
        }
    }

    /// The pins that no operator has made.
    package var created: Set<String> { ledger.created }

    package func holds() async throws -> [Hold] {
        // The lock is not taken, because `protect` may hold it while it waits for peers.
        let stored = try await store.pins()
        return ledger.holds(stored: stored)
    }

    package func operatorPin(matching name: ReferenceName) async throws -> String? {
        try await operatorPins().first { TextPattern($0).matches(name.text) }
    }

    /// Makes `patterns` the only pins of an owner, and restores any that are missing.
    /// - Parameter tags: the reference names of tags that may move, but must not be deleted.
    package func set(_ patterns: Set<String>, tags: Set<String> = [], for owner: HoldOwner) async throws {
        try await lock.locked { @Sendable in
            let ledger = await self.ledger
            if !patterns.isEmpty || ledger.needsRelease(of: owner) {
                let missing = patterns.subtracting(try await self.store.pins())
                try await self.update(adding: missing) { $0.set(patterns, for: owner, missing: missing) }
            }
            try await self.protect?(patterns.union(tags), owner)
        }
    }

    /// Adds an operator's pin, which stays even if an owner has made it too.
    package func pin(_ pattern: String) async throws {
        try await lock.locked { @Sendable in
            try await self.save { $0.addOperatorPin(pattern) }
            try await self.store.pin(pattern)
        }
    }

    /// Records that warming has made these of the operator's pins.
    package func attribute(_ patterns: Set<String>, to owner: HoldOwner) async throws {
        try await lock.locked { @Sendable in
            let existing = patterns.intersection(try await self.operatorPins())
            try await self.save { $0.attribute(existing, to: owner) }
        }
    }

    /// Ends the operator's holds that `select` chooses from all of them. Pins that other owners need stay.
    /// - Returns: whether there were any.
    @discardableResult
    package func removeOperatorPins(_ select: @Sendable ([String]) async throws -> Set<String>) async throws
        -> Bool
    {
        try await lock.locked { @Sendable in
            let removed = try await select(try await self.operatorPins())
            guard !removed.isEmpty else { return false }
            var next = await self.ledger
            next.removeOperatorPins(removed)
            // The store comes first, because removing pins must work on a full disk.
            try await self.store.changePins(adding: [], removing: next.unused)
            let isStillHeld = !removed.isSubset(of: next.unused)
            next.forgetUnused()
            do { try await self.save { [next] in $0 = next } } catch { if isStillHeld { throw error } }
            return true
        }
    }

    private func operatorPins() async throws -> [String] {
        try await store.pins().filter { !ledger.created.contains($0) }
    }

    /// A pin is in the ledger before it exists and until it is gone, so that a crash leaves no orphan.
    private func update(adding added: Set<String>, _ change: @Sendable (inout HoldLedger) -> Void)
        async throws
    {
        try await save(change)
        let unused = ledger.unused
        if !added.isEmpty || !unused.isEmpty {
            // Owners set their pins again at every start. A pin that a restart could bring back stays in the ledger.
            guard try await store.changePins(adding: added, removing: unused, evenIfFull: true) else {
                return
            }
        }
        try await save { $0.forgetUnused() }
    }

    private func save(_ change: @Sendable (inout HoldLedger) -> Void) async throws {
        var next = ledger
        change(&next)
        guard next != ledger else { return }
        try await file.save(next)
        ledger = next
    }
}

import Support

/// Hides references from clients and peers without deleting their blobs (Sources/ChunkStore/store-format.md).
///
/// The changes succeed on a full disk too, but are then durable only after `commitDurably`.
extension ChunkStore {
    private static let renameBatch = 1000

    /// Gives the selected references their `WithheldName`, and deletes the unfinished downloads that peers could read as
    /// private content. Call it before the store is served.
    /// - Returns: the number of references.
    package func withhold(for owner: String, where isSelected: (Reference) -> Bool) async throws -> Int {
        for digest in offeredPartials where offer(ofPartial: digest)?.label.access == .private {
            try await ingests.discardParked(digest)
        }
        let prefix = WithheldName.prefix(of: owner)
        return try await rename(prefix: "", replacing: true, where: isSelected) {
            try? ReferenceName(prefix + $0.text)
        }
    }

    /// Gives an owner's references their names back. A name that is in use again keeps its newer target.
    /// - Returns: the number of references.
    package func restoreWithheld(of owner: String) async throws -> Int {
        try await rename(
            prefix: WithheldName.prefix(of: owner), replacing: false, where: { _ in true },
            to: { WithheldName($0)?.original })
    }

    /// Returns once all earlier changes are on the disk.
    /// - Throws: `StoreError.noSpace` while some are only in memory.
    package func commitDurably() async throws { try await index.writer.transaction { _ in } }

    /// - Parameter newName: returns nil to remove the reference.
    private func rename(
        prefix: String, replacing: Bool, where isSelected: (Reference) -> Bool,
        to newName: (ReferenceName) -> ReferenceName?
    ) async throws -> Int {
        var count = 0
        var last = prefix
        while case let page = try await references(prefix: prefix, after: last, limit: Self.renameBatch),
            let end = page.last
        {
            last = end.name.text
            let moves = page.filter(isSelected).map { (from: $0, to: newName($0.name)) }
            if !moves.isEmpty { try await apply(moves, replacing: replacing) }
            count += moves.count
        }
        return count
    }

    private func apply(_ moves: [(from: Reference, to: ReferenceName?)], replacing: Bool) async throws {
        _ = try await index.writer.transactionEvenIfFull { stage -> [Reference] in
            var added: [Reference] = []
            for move in moves {
                guard try stage.connection.removeReference(move.from.name), let name = move.to,
                    let blob = try stage.connection.blob(move.from.digest),
                    try replacing || stage.connection.reference(name) == nil
                else { continue }
                var reference = move.from
                reference.name = name
                try stage.connection.setReference(reference, blob: blob.id, now: stage.now)
                added.append(reference)
            }
            return added
        } visible: { added in
            let removed = moves.map(\.from.name)
            self.cache.removed(nil, removed + added.map(\.name))
            self.events.unnamed(removed)
            self.events.named(added)
        }
    }
}

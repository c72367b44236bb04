import Support

/// Reads parked partials for peers. A read neither resumes a partial nor counts as a use of it.
extension ChunkStore {
    /// The digests of the parked partials that have an offer.
    package var offeredPartials: [Digest] {
        ingests.registry.withLock { $0.parked.values.compactMap(\.offer?.expected) }
    }

    package func offer(ofPartial expected: Digest) -> PartialOffer? {
        ingests.registry.withLock { $0.parked[expected]?.offer }
    }

    /// Reads offered bytes, and verifies that they are unchanged since they arrived. A damaged block is removed
    /// from the offer and from the partial.
    /// - Returns: nil if the range is damaged, or is not offered under this label.
    package func read(
        _ range: Range<Int64>, ofPartial expected: Digest, labeled label: PartialOffer.Label
    ) async throws -> [UInt8]? {
        guard let partial = ingests.registry.withLock({ $0.parked[expected] }), let offer = partial.offer,
            offer.label == label, let extents = offer.extents(covering: range)
        else { return nil }
        let start = extents.map(\.range.lowerBound).min() ?? 0
        let end = extents.map(\.range.upperBound).max() ?? 0
        return try await environment.pool.run {
            let files = self.environment.files
            let file = try storing { () throws(FileError) in
                try files.open(self.environment.layout.partial(partial.id), .read)
            }
            // Bytes that the disk cannot read are damaged too.
            let bytes: [UInt8] = (try? files.read(start..<end, of: file)) ?? []
            let damaged = extents.filter { !$0.matches(bytes, at: start) }
            for extent in damaged { self.ingests.removeBlock(at: extent.range.lowerBound, of: partial) }
            guard damaged.isEmpty else { return nil }
            return Array(bytes[Int(range.lowerBound - start)..<Int(range.upperBound - start)])
        }
    }
}

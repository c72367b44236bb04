extension PieceHasher {
    /// Returns the result of hashing the whole file of a blob, for a reader or for the scrub.
    func result(for row: BlobRow) -> BlobCheckResult {
        let found = finalize()
        return found == row.digest
            ? .sound(states: states(size: row.size)) : .damaged("its file has digest \(found)")
    }
}

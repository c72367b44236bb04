import Support

/// A partial blob on disk that no ingest is currently writing.
struct ParkedPartial: Sendable {
    let id: Int64
    let expected: Digest
    let size: Int64?
    var present: PresenceMap
    /// The bytes reserved in the store's space account.
    var reserved: Int64
    /// The bytes that peers may read; nil if there are none.
    var offer: PartialOffer?
}

/// The running ingests and the parked partials of a store.
struct IngestRegistry: Sendable {
    struct Weak: Sendable {
        weak let ingest: Ingest?
    }
    var running: [Int64: Weak] = [:]
    var parked: [Digest: ParkedPartial] = [:]
    var nextID: Int64 = 1
    /// Partials whose files could not be deleted.
    var undeleted: Set<Int64> = []
    var isClosed = false

    mutating func takeID() throws(StoreError) -> Int64 {
        if isClosed { throw .closed }
        defer { nextID += 1 }
        return nextID
    }
}

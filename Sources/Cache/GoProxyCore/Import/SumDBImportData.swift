import GoModule

/// Records and tiles of one checksum database from another source, such as a bundle or a module cache. They
/// are not trusted until they are verified.
package protocol SumDBImportData: Sendable {
    /// The database's name, as in `/sumdb/<name>/`.
    var database: String { get }
    /// The modules whose lookups are included.
    var modules: [ModuleIdentity] { get }
    /// The signed tree head under which the tiles verify the lookups; nil if each lookup carries its own.
    var head: [UInt8]? { get }
    /// Returns the lookup response for a module, including a signed tree head.
    func lookup(_ module: ModuleIdentity) async throws -> [UInt8]
    /// Returns the hashes of a tile, cut from a wider tile if necessary, or nil if the tile is not included.
    func tile(_ tile: Tile) async -> [UInt8]?
}

/// The outcome of importing a database's records.
package struct SumDBImportResult: Sendable, Equatable {
    /// The number of records that were verified and stored.
    package var kept = 0
    /// The number of records that were already cached.
    package var cached = 0
    /// One line for each rejected record, with the reason.
    package var refused: [String] = []
}

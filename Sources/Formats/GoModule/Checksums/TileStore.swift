/// An index of the cached tiles. It records the widest tile at each location, from which narrower tiles are
/// cut.
public struct TileStore: Sendable {
    /// The position of a tile in the tree, regardless of its width.
    public struct Location: Hashable, Sendable {
        public let height: Int
        public let level: Int?
        public let number: Int64

        public init(_ tile: Tile) {
            height = tile.height
            level = tile.level
            number = tile.number
        }

        /// The name under which the widest tile at this location is stored: the path of the full tile.
        public var path: String { Tile(trusted: height, level, number, 1 << height).path }
    }

    private var widths: [Location: Int] = [:]

    public init() {}

    /// - Parameter tiles: the cached tiles, in any order.
    public init(holding tiles: some Sequence<Tile>) {
        for tile in tiles { keep(tile) }
    }

    /// Records that a tile is cached. Returns false if a tile at least as wide was already cached, so that
    /// this one need not be stored.
    @discardableResult
    public mutating func keep(_ tile: Tile) -> Bool {
        let location = Location(tile)
        guard tile.width > widths[location] ?? 0 else { return false }
        widths[location] = tile.width
        return true
    }

    /// Returns whether a tile of any width is cached at the location.
    public func holds(_ location: Location) -> Bool { widths[location] != nil }

    public mutating func remove(_ location: Location) { widths[location] = nil }

    /// Returns the cached tile that contains `tile`, or nil if there is none. A tile of records must match
    /// exactly.
    public func holder(of tile: Tile) -> Tile? {
        guard let width = widths[Location(tile)],
            tile.level == nil ? width == tile.width : width >= tile.width
        else {
            return nil
        }
        return tile.resized(to: width)
    }

    public func holds(_ tile: Tile) -> Bool { holder(of: tile) != nil }

    /// Returns the hashes of `tile`, cut from those of a wider tile at the same location, or nil if there are
    /// too few.
    public static func cut(_ tile: Tile, from hashes: [UInt8]) -> [UInt8]? {
        guard let count = tile.byteCount, hashes.count >= count else { return nil }
        return Array(hashes.prefix(count))
    }
}

/// Finds the matches in consecutive blocks, as one level of klauspost/compress does.
///
/// Positions are relative to the start of a window of uncompressed bytes.
protocol BlockMatcher: AnyObject {
    /// Appends the tokens of a block, or nothing if the block has no match.
    ///
    /// - Parameters:
    ///   - block: The range of the block, at least 13 bytes long.
    ///   - floor: The lowest position that a match may refer to.
    func match(
        _ block: Range<Int>, of bytes: UnsafePointer<UInt8>, floor: Int, into tokens: inout TokenBuffer)
    /// Clears the hash tables.
    func clear()
    /// Rebases all positions to a window that starts `distance` bytes later.
    func move(by distance: Int)
    /// Returns whether another matcher of the same level would produce the same tokens from `position` on.
    func isEquivalent(_ other: any BlockMatcher, at position: Int) -> Bool
}

enum MatchLimits {
    /// The maximum match distance.
    static let farthest = 32 << 10
    /// The number of bytes at the end of a block in which no match begins.
    static let tail = 11
}

/// A hash table that maps the hash of a byte sequence to its latest position.
final class PositionTable {
    static let bits: UInt64 = 15
    static let count = 1 << Int(bits)
    /// A sentinel position that is beyond match distance from every position.
    private static let far = Int32.min / 2

    private let positions: UnsafeMutablePointer<Int32>

    init() {
        positions = .allocate(capacity: Self.count)
        clear()
    }

    deinit { positions.deallocate() }

    func clear() { positions.update(repeating: Self.far, count: Self.count) }

    func move(by distance: Int) {
        let distance = Int32(truncatingIfNeeded: distance)
        for slot in 0..<Self.count { positions[slot] = max(positions[slot] &- distance, Self.far) }
    }

    @inline(__always)
    subscript(slot: Int) -> Int {
        get { Int(positions[slot]) }
        set { positions[slot] = Int32(truncatingIfNeeded: newValue) }
    }

    func isEquivalent(_ other: PositionTable, at position: Int) -> Bool {
        let lowest = Int32(truncatingIfNeeded: position - MatchLimits.farthest)
        for slot in 0..<Self.count
        where max(positions[slot], lowest - 1) != max(other.positions[slot], lowest - 1) {
            return false
        }
        return true
    }
}

/// Loads eight bytes as a little-endian integer and computes the table hashes from it.
enum LookaheadBytes {
    @inline(__always)
    static func load(_ bytes: UnsafePointer<UInt8>, _ position: Int) -> UInt64 {
        UInt64(littleEndian: UnsafeRawPointer(bytes).loadUnaligned(fromByteOffset: position, as: UInt64.self))
    }

    /// Returns whether the four bytes at `position` equal the low four bytes of `value`.
    @inline(__always)
    static func match4(_ value: UInt64, at position: Int, _ bytes: UnsafePointer<UInt8>) -> Bool {
        UInt32(truncatingIfNeeded: value)
            == UInt32(
                littleEndian: UnsafeRawPointer(bytes).loadUnaligned(fromByteOffset: position, as: UInt32.self)
            )
    }

    @inline(__always)
    static func hash4(_ value: UInt64) -> Int {
        Int((UInt32(truncatingIfNeeded: value) &* 2_654_435_761) >> UInt32(32 - PositionTable.bits))
    }

    @inline(__always)
    static func hash5(_ value: UInt64) -> Int {
        Int(((value << 24) &* 889_523_592_379) >> (64 - PositionTable.bits))
    }

    @inline(__always)
    static func hash7(_ value: UInt64) -> Int {
        Int(((value << 8) &* 58_295_818_150_454_627) >> (64 - PositionTable.bits))
    }
}

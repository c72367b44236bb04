/// A literal or a match, laid out so that counting and writing it need no branch.
struct DeflateToken {
    /// The number of values of `lengthIndex` and of `distanceIndex`.
    static var lengthIndexes: Int { 512 }
    static var distanceIndexes: Int { 32 }

    /// `lengthIndex` in bits 0 to 8, `distanceIndex` in bits 9 to 13, and `distanceLess1` from bit 16.
    let value: UInt32

    @inline(__always)
    init(literal: UInt8) { value = UInt32(literal) }

    @inline(__always)
    init(length: Int, distance: Int) {
        let less = UInt32(truncatingIfNeeded: distance &- 1) & 0x7fff
        let index = DeflateTables.slot(ofDistance: less) &+ 1
        value = less << 16 | UInt32(truncatingIfNeeded: index << 9 | 256 | (length &- 3) & 0xff)
    }

    /// The literal, or 256 plus `lengthLess3`.
    @inline(__always) var lengthIndex: Int { Int(value & 511) }
    /// The distance symbol plus 1, or 0 for a literal.
    @inline(__always) var distanceIndex: Int { Int(value >> 9 & 31) }
    @inline(__always) var isMatch: Bool { value & 256 != 0 }
    @inline(__always) var lengthLess3: Int { Int(value & 0xff) }
    @inline(__always) var distanceLess1: UInt32 { value >> 16 }
    /// The number of uncompressed bytes that the token stands for.
    @inline(__always) var length: Int { isMatch ? lengthLess3 + 3 : 1 }
}

/// Collects tokens without the uniqueness check and the growth of an array. The owner must call `free`.
struct TokenBuffer {
    /// The number of literals that one vector operation converts.
    private static var lanes: Int { 16 }

    private let start: UnsafeMutablePointer<DeflateToken>
    private let capacity: Int
    private(set) var count = 0

    init(capacity: Int) { (start, self.capacity) = (.allocate(capacity: capacity + Self.lanes), capacity) }

    func free() { start.deallocate() }

    var tokens: UnsafeBufferPointer<DeflateToken> { UnsafeBufferPointer(start: start, count: count) }

    @inline(__always)
    mutating func append(_ token: DeflateToken) {
        precondition(count < capacity)
        start[count] = token
        count &+= 1
    }

    /// - Parameter end: The end of the bytes that may be read.
    @inline(__always)
    mutating func append(_ literals: Range<Int>, of bytes: UnsafePointer<UInt8>, end: Int) {
        let (source, length) = (bytes + literals.lowerBound, literals.upperBound &- literals.lowerBound)
        precondition(length <= capacity &- count)
        if length <= Self.lanes, literals.lowerBound &+ Self.lanes <= end {
            let vector = UnsafeRawPointer(source).loadUnaligned(as: SIMD16<UInt8>.self)
            UnsafeMutableRawPointer(start + count).storeBytes(
                of: SIMD16<UInt32>(truncatingIfNeeded: vector), as: SIMD16<UInt32>.self)
        } else {
            for index in 0..<length { start[count &+ index] = DeflateToken(literal: source[index]) }
        }
        count &+= length
    }

    /// Appends a match of any length, split into several tokens if necessary.
    @inline(__always)
    mutating func append(length: Int, distance: Int) {
        var left = length
        while left > 0 {
            // The last part must be at least three bytes long.
            let part = left <= 258 ? left : left > 261 ? 258 : 255
            append(DeflateToken(length: part, distance: distance))
            left &-= part
        }
    }
}

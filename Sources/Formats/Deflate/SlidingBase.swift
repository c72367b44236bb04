/// Computes the base, or start, of the 64 KiB sliding window that zlib and Go keep at a given position.
/// Matches cannot refer to bytes before it.
enum SlidingBase {
    private static let step = 32 << 10
    /// The window slides when the lookahead is shorter than this.
    private static let ahead = 262

    /// Returns the base at `position` without replaying the stream.
    static func base(at position: Int64, total: Int64) -> Int64 {
        let step = Int64(step)
        let base = max(0, (position - (2 * step - Int64(ahead)) + step - 1) / step * step)
        // The window slides only if more input follows.
        return base > 0 && total <= base + step ? base - step : base
    }

    /// Returns the updated base after the encoder has advanced to `position`.
    @inline(__always)
    static func moved(_ base: Int, at position: Int, total: Int) -> Int {
        position - base > 2 * step - ahead && total > base + 2 * step ? base + step : base
    }

    /// Returns the first position at which the window slides on from `base`.
    static func nextMove(_ base: Int, total: Int) -> Int {
        total > base + 2 * step ? base + 2 * step - ahead + 1 : .max
    }
}

/// Computes the length of the common prefix at two positions.
public enum MatchLength {
    @inlinable @inline(__always)
    public static func of(_ left: UnsafePointer<UInt8>, _ right: UnsafePointer<UInt8>, _ room: Int) -> Int {
        var count = 0
        let (left, right) = (UnsafeRawPointer(left), UnsafeRawPointer(right))
        while count &+ 8 <= room {
            let difference =
                left.loadUnaligned(fromByteOffset: count, as: UInt64.self)
                ^ right.loadUnaligned(fromByteOffset: count, as: UInt64.self)
            if difference != 0 { return count &+ UInt64(littleEndian: difference).trailingZeroBitCount >> 3 }
            count &+= 8
        }
        while count < room,
            left.load(fromByteOffset: count, as: UInt8.self)
                == right.load(fromByteOffset: count, as: UInt8.self)
        { count &+= 1 }
        return count
    }
}

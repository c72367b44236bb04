/// The function with which an encoder hashes the bytes at a position.
protocol PositionHash {
    /// The number of bytes that are hashed: 3 or 4.
    static var width: Int { get }
    /// The number of bits in a hash.
    static var bits: Int { get }
    static func hash(_ at: UnsafePointer<UInt8>) -> Int
}

extension PositionHash {
    static var width: Int { 4 }
    static var bits: Int { 17 }

    /// Returns the hashed bytes as a little-endian integer.
    @inline(__always)
    static func word(_ at: UnsafePointer<UInt8>) -> UInt32 {
        width == 4 ? paddedWord(at) : UInt32(at[0]) | UInt32(at[1]) << 8 | UInt32(at[2]) << 16
    }

    /// Returns the same as `word`, but always reads four bytes.
    @inline(__always)
    static func paddedWord(_ at: UnsafePointer<UInt8>) -> UInt32 {
        UnsafeRawPointer(at).loadUnaligned(as: UInt32.self).littleEndian & (width == 4 ? .max : 0xff_ffff)
    }
}

/// The hash of Go's `compress/flate` before 1.27.
enum GoPositionHash: PositionHash {
    @inline(__always)
    static func hash(_ at: UnsafePointer<UInt8>) -> Int { Int((word(at).byteSwapped &* 0x1e35_a7bd) >> 15) }
}

/// The hash of klauspost/compress, and of Go from 1.27 on.
enum KlauspostPositionHash: PositionHash {
    @inline(__always)
    static func hash(_ at: UnsafePointer<UInt8>) -> Int { Int((word(at) &* 2_654_435_761) >> 15) }
}

/// The hash of zlib at its default memory level.
enum ZlibPositionHash: PositionHash {
    static var width: Int { 3 }
    static var bits: Int { 15 }

    @inline(__always)
    static func hash(_ at: UnsafePointer<UInt8>) -> Int {
        (Int(at[0]) << 10 ^ Int(at[1]) << 5 ^ Int(at[2])) & 0x7fff
    }
}

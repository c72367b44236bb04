import CZstd
import Deflate

/// A hash table that finds exact matches in the old bytes. A lookup without a match reads one cache line.
struct MatchTable {
    /// The number of bytes that are hashed.
    static var keyLength: Int { 12 }
    /// The distance between the indexed positions.
    static var stride: Int { 4 }

    /// The eight newest positions with one hash. Six are used on average.
    private struct Bucket {
        /// One more byte of the hash for each position. It avoids most reads of the old bytes.
        var tags: UInt64
        /// Three bytes for each position, little-endian.
        var positions: (UInt64, UInt64, UInt64)
    }

    private let old: UnsafePointer<UInt8>
    private let oldCount: Int
    private let memory: MappedMemory
    private let buckets: UnsafeMutablePointer<Bucket>
    private let bucketCount: Int

    /// - Parameter old: less than 16 MiB, which must outlive the table.
    init(old: UnsafePointer<UInt8>, count: Int) throws {
        (self.old, oldCount, bucketCount) = (old, count, count / (6 * Self.stride) + 1)
        memory = try MappedMemory(count: bucketCount * MemoryLayout<Bucket>.stride)
        buckets = memory.start.bindMemory(to: Bucket.self, capacity: bucketCount)
        // Reading a page before writing it would fault twice.
        for number in Swift.stride(from: 0, to: bucketCount, by: 128) { buckets[number].tags = 0 }
        var position = 0
        while position &+ Self.keyLength <= count {
            prefetch(old + min(position &+ 32 &* Self.stride, count &- Self.keyLength))
            let (bucket, tag) = locate(old + position)
            let (low, middle, high) = bucket.pointee.positions
            bucket.pointee = Bucket(
                tags: bucket.pointee.tags << 8 | tag,
                positions: (
                    low << 24 | UInt64(truncatingIfNeeded: position), middle << 24 | low >> 40,
                    high << 24 | middle >> 40
                ))
            position &+= Self.stride
        }
    }

    @inline(__always)
    private func locate(_ bytes: UnsafePointer<UInt8>) -> (UnsafeMutablePointer<Bucket>, tag: UInt64) {
        let hash =
            Word.load(bytes) &* 0x9e37_79b9_7f4a_7c15
            &+ Word.load(bytes + (Self.keyLength - 8)) &* 0xc2b2_ae3d_27d4_eb4f
        let number = (Int(truncatingIfNeeded: hash >> 32) &* bucketCount) >> 32
        return (buckets + number, hash >> 32 & 255)
    }

    /// Starts to load what a lookup of these `keyLength` bytes needs.
    @inline(__always)
    func prefetch(_ bytes: UnsafePointer<UInt8>) { edgenode_prefetch(locate(bytes).0) }

    /// - Parameter room: the number of bytes at `new`, at least `keyLength`.
    @inline(__always)
    func longestMatch(_ new: UnsafePointer<UInt8>, room: Int) -> (old: Int, length: Int) {
        let (bucket, tag) = locate(new)
        var (best, hits) = ((old: 0, length: 0), Word.equalBytes(bucket.pointee.tags, tag &* Word.ones))
        while hits != 0, best.length < 4096 {
            // The load begins one byte before the position. An unused entry yields position 0.
            let offset = 7 &+ 3 &* (hits.trailingZeroBitCount >> 3)
            let position = Int(
                UnsafeRawPointer(bucket).loadUnaligned(fromByteOffset: offset, as: UInt32.self) >> 8)
            let length = MatchLength.of(old + position, new, min(room, oldCount &- position))
            if length > best.length { best = (position, length) }
            hits &= hits &- 1
        }
        return best
    }
}

/// Compares eight bytes at a time.
enum Word {
    static var ones: UInt64 { 0x0101_0101_0101_0101 }

    @inline(__always)
    static func load(_ bytes: UnsafePointer<UInt8>) -> UInt64 {
        UnsafeRawPointer(bytes).loadUnaligned(as: UInt64.self)
    }

    /// Returns a word with 1 in each byte that is equal in both, and 0 in the others.
    @inline(__always)
    static func equalBytes(_ left: UInt64, _ right: UInt64) -> UInt64 {
        let (difference, low) = (left ^ right, 127 &* ones)
        return ~((difference & low &+ low) | difference) >> 7 & ones
    }

    /// Returns how many of `count` bytes are equal.
    @inline(__always)
    static func equalCount(_ left: UnsafePointer<UInt8>, _ right: UnsafePointer<UInt8>, _ count: Int) -> Int {
        var (equal, offset) = (0, 0)
        while offset &+ 8 <= count {
            equal &+= Int((equalBytes(load(left + offset), load(right + offset)) &* ones) >> 56)
            offset &+= 8
        }
        while offset < count {
            equal &+= left[offset] == right[offset] ? 1 : 0
            offset &+= 1
        }
        return equal
    }
}

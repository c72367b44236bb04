import Deflate

/// Divides new bytes into runs that mostly equal a run of old bytes, and literals. As in bsdiff, a run continues over
/// differing bytes, such as the changed addresses in a recompiled program.
struct Aligner: ~Copyable {
    struct Run {
        /// The offsets in the new and in the old bytes.
        var new: Int
        var old: Int
        var length: Int
    }

    /// The number of bytes that are hashed, and the distance between the indexed positions.
    private static let (keyLength, stride) = (12, 4)
    private static let entryMask: UInt32 = 1 << 22 - 1
    private static let candidateLimit = 12
    /// A new run must match this many more bytes than the current one would.
    private static let gain = 12

    private let old: UnsafePointer<UInt8>
    private let oldCount: Int
    private let hashBits: Int
    /// The hash chains. An entry is a position divided by `stride`, plus 1, with more bits of its hash above
    /// `entryMask`. Those spare most reads of the old bytes.
    private let heads: UnsafeMutablePointer<UInt32>
    private let links: UnsafeMutablePointer<UInt32>

    /// - Parameter old: less than 16 MiB, which must outlive the aligner.
    init(old: UnsafePointer<UInt8>, count: Int) {
        (self.old, oldCount) = (old, count)
        let entries = count / Self.stride + 1
        hashBits = min(20, Int.bitWidth - entries.leadingZeroBitCount)
        heads = .allocate(capacity: 1 << hashBits)
        heads.initialize(repeating: 0, count: 1 << hashBits)
        links = .allocate(capacity: entries + 1)
        var (position, entry) = (0, 1)
        while position + Self.keyLength <= count {
            let (slot, tag) = hash(old + position)
            links[entry] = heads[slot]
            heads[slot] = tag | UInt32(truncatingIfNeeded: entry)
            (position, entry) = (position &+ Self.stride, entry &+ 1)
        }
    }

    deinit {
        heads.deallocate()
        links.deallocate()
    }

    @inline(__always)
    private func hash(_ bytes: UnsafeRawPointer) -> (slot: Int, tag: UInt32) {
        let head = bytes.loadUnaligned(as: UInt64.self) &* 0x9e37_79b9_7f4a_7c15
        let tail =
            bytes.loadUnaligned(fromByteOffset: Self.keyLength - 8, as: UInt64.self) &* 0xc2b2_ae3d_27d4_eb4f
        let hash = head &+ tail
        let slot = Int(truncatingIfNeeded: hash &>> UInt64(truncatingIfNeeded: 64 - hashBits))
        return (slot, UInt32(truncatingIfNeeded: hash >> 12) & ~Self.entryMask)
    }

    /// Returns the runs in order. They do not overlap in the new bytes.
    func runs(in new: UnsafePointer<UInt8>, count: Int) -> [Run] {
        var runs: [Run] = []
        /// The start of the open run, and the offset of the old bytes relative to the new ones.
        var current: (start: Int, shift: Int)?
        var (position, misses) = (0, 0)
        while position + Self.keyLength <= count {
            if let shift = current?.shift, position + shift < oldCount {
                let room = min(count - position, oldCount - position - shift)
                let equal = MatchLength.of(old + position + shift, new + position, room)
                if equal >= 8 {
                    (position, misses) = (position + equal, 0)
                    continue
                }
            }
            let match = longestMatch(new + position, room: count - position)
            guard match.length >= Self.keyLength + 2 else {
                // New data is sampled, at a distance that has no common factor with the stride.
                misses += 1
                position += misses > 512 ? 7 : 1
                continue
            }
            misses = 0
            let kept =
                current.map { equalCount(new, position..<position + match.length, shift: $0.shift) } ?? 0
            guard match.length >= kept + Self.gain else {
                // Any better match that begins inside this one is still found at its end.
                position += max(3, match.length - 2 * Self.keyLength)
                continue
            }
            let shift = match.old - position
            var start = extendBackward(new, from: position, to: current?.start ?? 0, shift: shift)
            if let current {
                var end = extendForward(new, from: current.start, to: position, shift: current.shift)
                if end > start {
                    end = boundary(new, in: start..<end, current.shift, shift)
                    start = end
                }
                runs.append(
                    Run(new: current.start, old: current.start + current.shift, length: end - current.start))
            }
            current = (start, shift)
            position += match.length
        }
        if let (start, shift) = current {
            let end = extendForward(new, from: start, to: count, shift: shift)
            runs.append(Run(new: start, old: start + shift, length: end - start))
        }
        return runs.filter { $0.length >= Self.keyLength }
    }

    @inline(__always)
    private func longestMatch(_ new: UnsafePointer<UInt8>, room: Int) -> (old: Int, length: Int) {
        let (slot, tag) = hash(new)
        var (best, link) = ((old: 0, length: 0), heads[slot])
        for _ in 0..<Self.candidateLimit {
            guard link != 0, best.length < 4096 else { break }
            let entry = Int(link & Self.entryMask)
            if link & ~Self.entryMask == tag {
                let position = (entry - 1) * Self.stride
                let length = MatchLength.of(old + position, new, min(room, oldCount - position))
                if length > best.length { best = (position, length) }
            }
            link = links[entry]
        }
        return best
    }

    private func equalCount(_ new: UnsafePointer<UInt8>, _ range: Range<Int>, shift: Int) -> Int {
        var count = 0
        for position in range.clamped(to: -shift..<oldCount - shift) {
            count &+= new[position] == old[position + shift] ? 1 : 0
        }
        return count
    }

    /// Returns the end of a run at which its equal bytes outnumber the differing ones the most.
    private func extendForward(_ new: UnsafePointer<UInt8>, from start: Int, to limit: Int, shift: Int) -> Int
    {
        var (end, score, best, position) = (start, 0, 0, start)
        let limit = min(limit, oldCount - shift)
        while position < limit {
            let equal = MatchLength.of(old + position + shift, new + position, limit - position)
            (score, position) = (score + equal, position + equal)
            if score > best { (best, end) = (score, position) }
            (score, position) = (score - 1, position + 1)
        }
        return end
    }

    private func extendBackward(_ new: UnsafePointer<UInt8>, from end: Int, to limit: Int, shift: Int) -> Int
    {
        var (start, score, best) = (end, 0, 0)
        for position in (min(end, max(limit, -shift))..<end).reversed() {
            score &+= new[position] == old[position + shift] ? 1 : -1
            if score > best { (best, start) = (score, position) } else if score < best - 256 { break }
        }
        return start
    }

    /// Returns the best position in the overlap of two runs at which to change from the first to the second.
    private func boundary(_ new: UnsafePointer<UInt8>, in overlap: Range<Int>, _ first: Int, _ second: Int)
        -> Int
    {
        var (boundary, score, best) = (overlap.lowerBound, 0, 0)
        for position in overlap {
            if new[position] == old[position + first] { score += 1 }
            if new[position] == old[position + second] { score -= 1 }
            if score > best { (best, boundary) = (score, position + 1) }
        }
        return boundary
    }
}

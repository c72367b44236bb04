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

    /// A new run must match this many more bytes than the current one would.
    private static let gain = 9
    private static let shortestRun = 16
    /// While the current run matches most bytes, a better one is sought only at this interval.
    private static let searchInterval = 64
    /// The number of lookups before that interval applies, so that small changes are searched exhaustively.
    private static let exhaustiveLookups = 50_000

    private let old: UnsafePointer<UInt8>
    private let oldCount: Int
    private let table: MatchTable

    /// - Parameter old: less than 16 MiB, which must outlive the aligner.
    init(old: UnsafePointer<UInt8>, count: Int) throws {
        table = try MatchTable(old: old, count: count)
        (self.old, oldCount) = (old, count)
    }

    /// Returns the runs in order. They do not overlap in the new bytes.
    func runs(in new: UnsafePointer<UInt8>, count: Int) -> [Run] {
        var runs: [Run] = []
        /// The start of the open run, and the offset of the old bytes relative to the new ones.
        var current: (start: Int, shift: Int)?
        var (position, misses, lookups) = (0, 0, 0)
        /// The position from which `searchInterval` counts.
        var searched = 0
        defer { withExtendedLifetime(table) {} }
        while position + MatchTable.keyLength <= count {
            if let shift = current?.shift, position + shift < oldCount {
                let room = min(count - position, oldCount - position - shift)
                let equal = MatchLength.of(old + position + shift, new + position, room)
                if equal >= 8 {
                    (position, misses) = (position + equal, 0)
                    continue
                }
                // Most differences are isolated. A better run that is found late is extended backward.
                if lookups > Self.exhaustiveLookups, misses < 8, room >= 32,
                    position >= searched + MatchTable.stride,
                    Word.equalCount(old + position + shift, new + position, 32) >= 22
                {
                    guard position >= searched + Self.searchInterval else {
                        (position, misses) = (position + 16, 0)
                        continue
                    }
                    searched = position
                }
            }
            // New data is sampled, at a distance that has no common factor with the stride.
            let step = misses > 512 ? 7 : misses > 256 ? 3 : 1
            table.prefetch(new + min(position + 6 * step, count - MatchTable.keyLength))
            lookups += 1
            let match = table.longestMatch(new + position, room: count - position)
            guard match.length >= MatchTable.keyLength + 2 else {
                misses += 1
                position += step
                continue
            }
            misses = 0
            let kept =
                current.map { equalCount(new, position..<position + match.length, shift: $0.shift) } ?? 0
            guard match.length >= kept + Self.gain else {
                // Any better match that begins inside this one is still found at its end.
                position += max(3, match.length - 2 * MatchTable.keyLength)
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
        return runs.filter { $0.length >= Self.shortestRun }
    }

    private func equalCount(_ new: UnsafePointer<UInt8>, _ range: Range<Int>, shift: Int) -> Int {
        let range = range.clamped(to: -shift..<oldCount - shift)
        return Word.equalCount(new + range.lowerBound, old + (range.lowerBound + shift), range.count)
    }

    /// Returns the end of a run at which its equal bytes outnumber the differing ones the most.
    private func extendForward(_ new: UnsafePointer<UInt8>, from start: Int, to limit: Int, shift: Int) -> Int
    {
        @inline(__always)
        func bestEnd(from start: Int, to limit: Int, step: Int) -> Int {
            var (end, score, best, position) = (start, 0, 0, start)
            while position &+ step <= limit {
                score &+= 2 &* Word.equalCount(new + position, old + (position &+ shift), step) &- step
                position &+= step
                if score > best { (best, end) = (score, position) }
            }
            return end
        }
        let limit = min(limit, oldCount - shift)
        let rough = bestEnd(from: start, to: limit, step: 8)
        return bestEnd(from: max(start, rough - 8), to: min(limit, rough + 16), step: 1)
    }

    private func extendBackward(_ new: UnsafePointer<UInt8>, from end: Int, to limit: Int, shift: Int) -> Int
    {
        var (start, score, best) = (end, 0, 0)
        for position in (min(end, max(limit, -shift))..<end).reversed() {
            score &+= new[position] == old[position + shift] ? 1 : -1
            if score > best { (best, start) = (score, position) } else if score < best - 32 { break }
        }
        return start
    }

    /// Returns the best position in the overlap of two runs at which to change from the first to the second.
    private func boundary(_ new: UnsafePointer<UInt8>, in overlap: Range<Int>, _ first: Int, _ second: Int)
        -> Int
    {
        var (boundary, score, best) = (overlap.lowerBound, 0, 0)
        for position in overlap {
            score &+= new[position] == old[position &+ first] ? 1 : 0
            score &-= new[position] == old[position &+ second] ? 1 : 0
            if score > best { (best, boundary) = (score, position + 1) }
        }
        return boundary
    }
}

/// Chooses few bases that together have most of a target's content: a greedy set cover over sketches, in which a base
/// must save more than it costs to expand at both ends.
package struct BaseCover: Sendable {
    /// How probable it is, judging by manifests alone, that a layer resembles the target.
    package enum Rank: UInt8, Comparable, Sendable {
        /// The target seems to replace the layer.
        case likely
        /// The layer is in the target's image or repository.
        case related
        case other

        package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    private struct Candidate {
        let number: Int
        let size: Double
        let rank: Rank
        /// The indexes of the target's samples that the candidate has.
        let matches: [Int32]
        /// The number of the target's samples below the candidate's ceiling. It is unknown whether it has the others.
        let comparable: Int
    }

    /// A base is expanded at both ends about this many times faster than a slow link transfers it.
    private static let expansionSpeed = 40.0
    /// A likely base, or one with a large share of the target, may be this many times larger than what it saves.
    private static let largestRatio = 256.0
    private static let largeShare = 0.03
    /// Shares that differ by less are equal within the sampling error.
    private static let noise = 0.005

    private let target: LayerSketch
    private let size: Double
    private var candidates: [Candidate] = []
    private var union: Coverage
    /// The bytes of the layers that were read for this target and added nothing.
    private var wasted = 0.0

    /// - Parameter size: the compressed size, as are all sizes here.
    package init(of target: LayerSketch, size: Int64, effort: DeltaEncoder.Effort) {
        (self.target, union) = (target, Coverage(count: target.samples.count))
        // On a metered link, a saved byte is worth more work.
        self.size = Double(size) * (effort == .high ? 4 : 1)
    }

    /// The share of the target that no useful candidate has.
    package var missing: Double { union.missing }

    /// Returns whether to read a layer that has no sketch yet. Both the possible saving and the chance of finding it
    /// shrink with the share that is still missing, so an ordinary update reads little besides its likely base.
    package func isWorthReading(size layerSize: Int64, rank: Rank) -> Bool {
        let budget = size * union.missing * union.missing * (rank == .other ? 8 : Self.largestRatio / 2)
        return rank == .likely ? union.missing > 0 : wasted + Double(layerSize) <= budget
    }

    /// Adds a candidate. Earlier ones are preferred.
    /// - Parameter wasRead: whether the sketch was computed for this target.
    package mutating func add(_ number: Int, _ sketch: LayerSketch, size: Int64, rank: Rank, wasRead: Bool) {
        var (matches, position, comparable) = ([Int32](), 0, 0)
        for sample in target.samples where sample <= sketch.ceiling {
            while position < sketch.samples.count, sketch.samples[position] < sample { position += 1 }
            if position < sketch.samples.count, sketch.samples[position] == sample {
                matches.append(Int32(comparable))
            }
            comparable += 1
        }
        let candidate = Candidate(
            number: number, size: Double(size), rank: rank, matches: matches, comparable: comparable)
        if benefit(of: candidate, after: union) != nil {
            union.add(candidate)
        } else if wasRead {
            wasted += candidate.size
        }
        candidates.append(candidate)
    }

    /// Returns the numbers of the chosen candidates, the best first.
    package func choose(limit: Int) -> [Int] {
        var (chosen, coverage) = ([Int](), Coverage(count: target.samples.count))
        while chosen.count < limit {
            var best: (candidate: Candidate, benefit: Double)?
            for candidate in candidates {
                guard let benefit = benefit(of: candidate, after: coverage) else { continue }
                if benefit > (best?.benefit ?? -.infinity) + Self.noise * size { best = (candidate, benefit) }
            }
            guard let best else { break }
            chosen.append(best.candidate.number)
            coverage.add(best.candidate)
        }
        return chosen
    }

    /// Returns the bytes that a base saves less its cost, or nil if it is not worth expanding.
    private func benefit(of candidate: Candidate, after coverage: Coverage) -> Double? {
        let share = coverage.gain(of: candidate)
        let ratio =
            candidate.rank == .likely || share >= Self.largeShare ? Self.largestRatio : Self.expansionSpeed
        guard share > 0, share * size * ratio >= candidate.size else { return nil }
        return share * size - candidate.size / Self.expansionSpeed
    }

    /// The samples of the target that some base has.
    private struct Coverage {
        private var isCovered: [Bool]
        /// The number of samples that all bases so far could be compared with.
        private var comparable: Int
        private(set) var missing = 1.0

        init(count: Int) { (isCovered, comparable) = (Array(repeating: false, count: count), count) }

        /// Returns the share of the target that a candidate adds. One or two samples may match by chance.
        func gain(of candidate: Candidate) -> Double {
            let end = min(comparable, candidate.comparable)
            let count = candidate.matches.count { $0 < end && !isCovered[Int($0)] }
            return count < 3 ? 0 : Double(count) / Double(end)
        }

        mutating func add(_ candidate: Candidate) {
            for index in candidate.matches { isCovered[Int(index)] = true }
            comparable = min(comparable, candidate.comparable)
            missing = Double(isCovered[..<comparable].count { !$0 }) / Double(comparable)
        }
    }
}

/// Finds the closest match for a misspelled word.
package enum SpellingSuggestion {
    /// The candidate with the smallest edit distance from `word`, if that is at most a third of the longer
    /// word's length (but at least 1) and at most `limit`. The first candidate wins a tie.
    package static func to(_ word: String, among candidates: [String], within limit: Int = .max) -> String? {
        var best: (word: String, distance: Int)?
        for candidate in candidates {
            let allowed = min(limit, max(1, max(word.utf8.count, candidate.utf8.count) / 3))
            // The distance is at least the difference in length, so a very long word costs nothing.
            guard abs(word.utf8.count - candidate.utf8.count) <= allowed else { continue }
            let distance = edits(Array(word.lowercased().utf8), Array(candidate.lowercased().utf8))
            guard distance <= allowed else { continue }
            if let found = best, found.distance <= distance { continue }
            best = (candidate, distance)
        }
        return best?.word
    }

    /// The number of insertions, deletions, substitutions and adjacent transpositions that turn one word into
    /// the other (the restricted Damerau-Levenshtein distance).
    private static func edits(_ left: [UInt8], _ right: [UInt8]) -> Int {
        var beforeLast: [Int] = []
        var last = Array(0...right.count)
        for (row, a) in left.enumerated() {
            var line = [row + 1]
            for (column, b) in right.enumerated() {
                var cost = min(last[column] + (a == b ? 0 : 1), last[column + 1] + 1, line[column] + 1)
                if row > 0, column > 0, a == right[column - 1], left[row - 1] == b {
                    cost = min(cost, beforeLast[column - 1] + 1)
                }
                line.append(cost)
            }
            beforeLast = last
            last = line
        }
        return last[right.count]
    }
}

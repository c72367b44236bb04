/// How many of one pattern's paths another pattern also matches.
package enum PatternCoverage {
    case none
    /// Some of the paths, or all of them if that cannot be determined from the patterns.
    case part
    case whole
}

extension PathPattern {
    /// Returns how much of `other` this pattern covers. For a regular expression, the result is estimated
    /// from example paths of the glob and from the expression's literal text.
    package func coverage(of other: PathPattern) -> PatternCoverage {
        if text == other.text { return .whole }
        switch (form, other.form) {
        case (.glob(let mine), .glob(let others)): return mine.coverage(of: others)
        case (.expression(let mine), .glob(let others)):
            let names = text.replacing("\\", with: "").contains(others.example)
            return names || others.examples.contains(where: mine.matches) ? .part : .none
        case (.glob(let mine), .expression(let others)):
            return mine.examples.contains(where: others.matches) ? .part : .none
        case (.expression, .expression): return .none
        }
    }
}

extension GlobPattern {
    /// A matching path, and one below it.
    var examples: [String] { [example, example + "/x"] }

    package func coverage(of other: GlobPattern) -> PatternCoverage {
        // This check alone separates most patterns.
        guard zip(beginning, other.beginning).allSatisfy({ $0 == $1 }) else { return .none }
        let pairs = zip(elements, other.elements)
        guard pairs.allSatisfy({ Self.overlap($0, $1) }) else { return .none }
        return elements.count <= other.elements.count && pairs.allSatisfy({ Self.includes($0, $1) })
            ? .whole : .part
    }

    /// Returns whether some string matches both token lists.
    private static func overlap(_ first: [Token], _ second: [Token]) -> Bool {
        let width = second.count + 1
        // Indexed by the number of tokens of each list that the same string has matched.
        var reached = [Bool](repeating: false, count: (first.count + 1) * width)
        reached[0] = true
        for i in 0...first.count {
            for j in 0...second.count where reached[i * width + j] {
                if i < first.count, first[i] == .anyRun { reached[(i + 1) * width + j] = true }
                if j < second.count, second[j] == .anyRun { reached[i * width + j + 1] = true }
                guard i < first.count, j < second.count, share(first[i], second[j]) else { continue }
                let next = (first[i] == .anyRun ? i : i + 1, second[j] == .anyRun ? j : j + 1)
                reached[next.0 * width + next.1] = true
            }
        }
        return reached[reached.count - 1]
    }

    /// Returns whether some character matches both tokens.
    private static func share(_ first: Token, _ second: Token) -> Bool {
        if case .literal(let byte) = first { return matches(second, byte) }
        if case .literal(let byte) = second { return matches(first, byte) }
        return (UInt8(0x21)...0x7e).contains { matches(first, $0) && matches(second, $0) }
    }

    /// Returns whether every string that matches `inner` also matches `outer`. It detects only the simple
    /// cases.
    private static func includes(_ outer: [Token], _ inner: [Token]) -> Bool {
        if outer == [.anyRun] || outer == inner { return true }
        var text: [UInt8] = []
        for token in inner {
            guard case .literal(let byte) = token else { return false }
            text.append(byte)
        }
        return text.withUnsafeBufferPointer { matches(outer, $0) }
    }
}

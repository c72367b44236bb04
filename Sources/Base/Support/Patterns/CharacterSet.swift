import Synchronization

/// A set of visible ASCII characters, the only characters that occur in names.
package struct CharacterSet: Hashable, Sendable {
    private var low: UInt64 = 0
    private var high: UInt64 = 0

    package init(_ bytes: some Sequence<UInt8>) {
        for byte in bytes where byte < 128 {
            if byte < 64 { low |= 1 << byte } else { high |= 1 << (byte - 64) }
        }
    }

    package func contains(_ byte: UInt8) -> Bool {
        byte < 64 ? low >> byte & 1 != 0 : byte < 128 && high >> (byte - 64) & 1 != 0
    }

    /// The only member, or nil unless the set has exactly one.
    var only: UInt8? {
        guard low.nonzeroBitCount + high.nonzeroBitCount == 1 else { return nil }
        return UInt8(low != 0 ? low.trailingZeroBitCount : 64 + high.trailingZeroBitCount)
    }

    private static let known = Mutex<[String: CharacterSet]>([:])

    /// Returns the characters that a single-character expression such as `[a-z&&[^x]]` or `\w` matches, by
    /// testing each one with Swift's `Regex`.
    /// - Returns: Nil if `expression` is invalid.
    static func matched(by expression: String) -> CharacterSet? {
        if let set = known.withLock({ $0[expression] }) { return set }
        guard let regex = try? Regex(expression) else { return nil }
        let set = CharacterSet(
            (UInt8(0x21)...0x7e).filter {
                (try? regex.wholeMatch(in: String(UnicodeScalar($0)))) != nil
            })
        known.withLock { $0[expression] = set }
        return set
    }
}

import Support

/// The full or abbreviated hash of a git object. Git cannot mistake it for an option or for revision syntax.
struct GitObjectID: Hashable, Comparable, Sendable, CustomStringConvertible {
    let text: String

    /// - Returns: nil unless `digits` are 7 to 64 lowercase hexadecimal digits.
    init?(_ digits: some Collection<UInt8>) {
        guard (7...64).contains(digits.count),
            digits.allSatisfy({ ASCII.hexValue($0) != nil && !ASCII.isUpper($0) })
        else { return nil }
        text = String(decoding: digits, as: UTF8.self)
    }

    var description: String { text }

    static func < (left: Self, right: Self) -> Bool { left.text < right.text }
}

import Glibc

/// Formats a count with its noun: "1 file", "2 files".
/// - Parameter plural: the plural form, if it is not the noun with an "s".
package func pluralize(_ count: some BinaryInteger, _ noun: String, _ plural: String? = nil) -> String {
    "\(count) \(count == 1 ? noun : plural ?? noun + "s")"
}

extension StringProtocol {
    /// The text without the leading and trailing characters that satisfy `condition`.
    package func trimmed(of condition: (Character) -> Bool) -> String {
        guard let last = lastIndex(where: { !condition($0) }) else { return "" }
        return String(self[...last].drop(while: condition))
    }

    /// The text followed by spaces up to `width` characters. Longer text is not truncated.
    package func padded(to width: Int) -> String {
        String(self) + String(repeating: " ", count: Swift.max(0, width - count))
    }
}

extension BinaryInteger {
    /// The digits of a non-negative number, with leading zeros up to `width`.
    package func zeroPadded(to width: Int, radix: Int = 10) -> String {
        let digits = String(self, radix: radix)
        return String(repeating: "0", count: Swift.max(0, width - digits.utf8.count)) + digits
    }
}

extension Double {
    /// The number with exactly `decimals` digits after the point, rounded as by `printf`.
    package func formatted(decimals: Int) -> String {
        // The largest value has 309 digits before the point.
        var text = [CChar](repeating: 0, count: 312 + decimals)
        let count = withVaList([Int32(decimals), self]) { vsnprintf(&text, text.count, "%.*f", $0) }
        return String(decoding: text.prefix(Int(count)).map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}

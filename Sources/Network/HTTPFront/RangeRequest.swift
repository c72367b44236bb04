import Support

/// A `Range` header of unit bytes (RFC 9110 section 14.1.2), parsed but not yet applied to a length.
public struct RangeRequest: Sendable, Hashable {
    public enum Spec: Sendable, Hashable {
        /// `a-b` and `a-`; `last` is inclusive.
        case from(Int64, last: Int64?)
        /// `-n`: the last n bytes.
        case suffix(Int64)
    }

    /// What a range request means for a body of a known length.
    public enum Resolution: Sendable, Hashable {
        /// The header should be ignored: respond with 200 and the whole body.
        case whole
        /// Respond with 206. There is at least one range; all are nonempty, within the body and in the
        /// requested order.
        case ranges([Range<Int64>])
        /// No range overlaps the body: respond with 416.
        case unsatisfiable
    }

    /// Real clients request at most a few hundred ranges at once.
    static let maximumRanges = 1024

    public let specs: [Spec]

    /// Returns nil if the header must be ignored because of another unit, bad syntax or more than 1,024
    /// ranges.
    public init?(_ header: String) {
        let text = header.utf8
        guard let equals = text.firstIndex(of: UInt8(ascii: "=")),
            text[..<equals].elementsEqual("bytes".utf8, by: { ASCII.lowercased($0) == $1 })
        else { return nil }
        var specs: [Spec] = []
        let list = text[text.index(after: equals)...]
        for item in list.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: true) {
            let spec = item.trimming(while: ASCII.isWhitespace)
            if spec.isEmpty { continue }
            guard specs.count < Self.maximumRanges, let parsed = Self.parse(spec) else { return nil }
            specs.append(parsed)
        }
        guard !specs.isEmpty else { return nil }
        self.specs = specs
    }

    private static func parse(_ spec: Substring.UTF8View) -> Spec? {
        guard let dash = spec.firstIndex(of: UInt8(ascii: "-")) else { return nil }
        let first = spec[..<dash]
        let last = spec[spec.index(after: dash)...]
        if first.isEmpty { return DecimalNumber.parse(last, saturating: true).map(Spec.suffix) }
        guard let from = DecimalNumber.parse(first, saturating: true) else { return nil }
        if last.isEmpty { return .from(from, last: nil) }
        guard let to = DecimalNumber.parse(last, saturating: true), to >= from else { return nil }
        return .from(from, last: to)
    }

    /// Applies the ranges to a body of `length` bytes. Ranges that add up to more than the body resolve to
    /// `.whole`, because they are useful only to an attacker (RFC 9110 section 14.2).
    public func resolve(length: Int64) -> Resolution {
        var ranges: [Range<Int64>] = []
        var total: Int64 = 0
        for spec in specs {
            guard let range = spec.resolve(length: length) else { continue }
            ranges.append(range)
            total += range.upperBound - range.lowerBound
            if total > length { return .whole }
        }
        return ranges.isEmpty ? .unsatisfiable : .ranges(ranges)
    }
}

extension RangeRequest.Spec {
    /// Returns the selected range in a body of `length` bytes, or nil if it is empty.
    public func resolve(length: Int64) -> Range<Int64>? {
        switch self {
        case .from(let first, let last):
            guard first < length else { return nil }
            guard let last, last < length else { return first..<length }
            return first..<last + 1
        case .suffix(let count):
            guard count > 0, length > 0 else { return nil }
            return max(0, length - count)..<length
        }
    }
}

extension BidirectionalCollection {
    /// Returns the collection without the leading and trailing elements that satisfy `condition`.
    func trimming(while condition: (Element) -> Bool) -> SubSequence {
        var end = endIndex
        let start = firstIndex { !condition($0) } ?? endIndex
        while end > start, condition(self[index(before: end)]) { end = index(before: end) }
        return self[start..<end]
    }
}

/// Parses HTTP decimal numbers, which consist only of digits.
package enum DecimalNumber {
    /// Returns nil if the text is empty, contains a non-digit, or exceeds `Int64.max` and `saturating` is
    /// false.
    package static func parse(_ digits: some Collection<UInt8>, saturating: Bool = false) -> Int64? {
        guard !digits.isEmpty else { return nil }
        var value: Int64 = 0
        var overflowed = false
        for byte in digits {
            guard ASCII.isDigit(byte) else { return nil }
            let (scaled, first) = value.multipliedReportingOverflow(by: 10)
            let (sum, second) = scaled.addingReportingOverflow(Int64(byte - 0x30))
            overflowed = overflowed || first || second
            value = sum
        }
        guard overflowed else { return value }
        return saturating ? .max : nil
    }
}

extension RangeRequest {
    /// The lowest requested offset, or `Int64.max` if there are only suffix ranges.
    package var firstByte: Int64 {
        specs.map { spec in
            if case .from(let first, _) = spec { first } else { Int64.max }
        }.min() ?? 0
    }

    /// The total number of bytes requested, or nil if a range is open-ended.
    package var byteCount: Int64? {
        var count: Int64 = 0
        for spec in specs {
            switch spec {
            case .from(_, last: nil): return nil
            case .from(let first, let last?): count = count.saturatingAdding(last - first).saturatingAdding(1)
            case .suffix(let bytes): count = count.saturatingAdding(bytes)
            }
        }
        return count
    }
}

extension Int64 {
    fileprivate func saturatingAdding(_ other: Int64) -> Int64 {
        let (sum, overflowed) = addingReportingOverflow(other)
        return overflowed ? .max : sum
    }
}

package import Support

/// Identifies one answer for a name: a digest, or "not found".
package struct AnswerID: Hashable, Sendable {
    package let rawValue: UInt64

    package static let notFound = AnswerID(rawValue: 0)

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package init(_ digest: Digest) {
        rawValue = max(1, digest.bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
    }
}

/// An upstream's answer for a name, with the evidence of when it was given. Times are in milliseconds, and
/// ages refer to the moment at which this value was made.
package struct NameObservation: Hashable, Sendable {
    /// The maximum length of `replaced`.
    package static let historyLimit = 32
    /// Bounds all times, so that their sums cannot overflow.
    private static let timeLimit: Int64 = 1 << 52

    package var answer: AnswerID
    /// The observer's wall clock at the time of the answer.
    package var checked: Int64
    /// The bounds of the age, which rest on no wall clock. The upper one is lost when a machine reboots.
    package var minimumAge: Int64 = 0
    package var maximumAge: Int64?
    /// The age by the observer's own clocks, or nil if they are evidently wrong.
    package var estimatedAge: Int64?
    /// Whether the source reported no more than `checked`, as release 0.5.0 does.
    package var isDatedOnly = false
    /// Whether the answer comes from an operator's import, so that `checked` is the time of that import.
    package var isImported = false
    /// The answers that preceded this one, latest first.
    package var replaced: [AnswerID] = []
    /// A different answer that a trusted neighbor is known to have received later.
    package var successor: AnswerID?

    /// Creates an observation of which only the date is known.
    package init(_ answer: AnswerID, datedOnly checked: Int64) {
        (self.answer, self.checked, isDatedOnly) = (answer, Self.bounded(checked), true)
    }

    /// Creates an observation of an answer to a request that was sent `took` ago.
    package init(_ answer: AnswerID, checked: Int64, took: Int64) {
        (self.answer, self.checked) = (answer, Self.bounded(checked))
        (maximumAge, estimatedAge) = (took, 0)
    }

    /// Adds an earlier answer to the end of the history.
    mutating func note(replaces earlier: AnswerID) {
        guard earlier != answer, !replaced.contains(earlier) else { return }
        replaced = replaced.prefix(Self.historyLimit - 1) + [earlier]
    }

    /// Returns the evidence that holds even if one of two observations of the same answer is forged.
    func confirmed(by other: NameObservation) -> NameObservation {
        func older(_ first: Int64?, _ second: Int64?) -> Int64? {
            first.flatMap { first in second.map { max(first, $0) } }
        }
        var result = self
        result.checked = min(checked, other.checked)
        result.minimumAge = min(minimumAge, other.minimumAge)
        result.maximumAge = older(maximumAge, other.maximumAge)
        result.estimatedAge = older(estimatedAge, other.estimatedAge)
        result.isDatedOnly = isDatedOnly || other.isDatedOnly
        result.isImported = isImported && other.isImported
        result.replaced = replaced.filter(other.replaced.contains)
        result.successor = successor == other.successor ? successor : nil
        return result
    }

    // MARK: encoding (Sources/Gossip/wire-formats.md)

    static func bounded(_ time: Int64) -> Int64 { min(max(0, time), timeLimit) }

    static func readTime(from reader: inout WireReader) throws(WireError) -> Int64 {
        Int64(try reader.readNumber(limit: UInt64(timeLimit)))
    }

    static func write(time: Int64, to writer: inout WireWriter) { writer.writeNumber(UInt64(bounded(time))) }

    init(from reader: inout WireReader) throws(WireError) {
        let flags = try reader.read(UInt8.self)
        isDatedOnly = flags & 1 != 0
        isImported = flags & 16 != 0
        answer = AnswerID(rawValue: try reader.read())
        checked = try Self.readTime(from: &reader)
        minimumAge = try Self.readTime(from: &reader)
        if flags & 2 != 0 { maximumAge = try Self.readTime(from: &reader) }
        if flags & 4 != 0 { estimatedAge = try Self.readTime(from: &reader) }
        if flags & 8 != 0 { successor = AnswerID(rawValue: try reader.read()) }
        for _ in 0..<(try reader.readCount(limit: Self.historyLimit)) {
            replaced.append(AnswerID(rawValue: try reader.read()))
        }
        guard minimumAge <= maximumAge ?? .max else { throw .malformed("an age's bounds are reversed") }
    }

    func write(to writer: inout WireWriter) {
        let flags = [isDatedOnly, maximumAge != nil, estimatedAge != nil, successor != nil, isImported]
        writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
        writer.write(answer.rawValue)
        for case let time? in [checked, minimumAge, maximumAge, estimatedAge] {
            Self.write(time: time, to: &writer)
        }
        if let successor { writer.write(successor.rawValue) }
        let history = replaced.prefix(Self.historyLimit)
        writer.writeNumber(history.count)
        for answer in history { writer.write(answer.rawValue) }
    }
}

import Support

/// The boundaries of consecutive gzip members with identical headers. eStargz has one member for each part of
/// each file.
package struct GzipMembers: Hashable, Sendable {
    /// The uncompressed end offset of every member except the last.
    package private(set) var ends: [Int64] = []
    /// The CRC-32 of each of those members.
    package private(set) var checksums: [UInt32] = []

    /// Creates the value for a file with a single member.
    package init() {}

    package var isEmpty: Bool { ends.isEmpty }
    package var count: Int { ends.count }

    package mutating func add(end: Int64, checksum: UInt32) {
        ends.append(end)
        checksums.append(checksum)
    }

    /// Returns whether `count` members are plausible for the uncompressed size, given that a member contains
    /// whole tar blocks. The count is limited because every member costs time, however small it is.
    static func mayBe(_ count: Int, in uncompressed: Int64) -> Bool {
        let tarBlockLength: Int64 = 512
        return Int64(count) <= 1000 + uncompressed / tarBlockLength
    }

    /// Returns whether the member count is plausible and no member is empty in a stream of `total`
    /// uncompressed bytes.
    package func arePossible(in total: Int64) -> Bool {
        guard Self.mayBe(count, in: total) else { return false }
        var start: Int64 = 0
        for end in ends + [total] {
            guard end > start else { return false }
            start = end
        }
        return true
    }

    /// Returns the index and range of the member that contains an uncompressed offset.
    package func range(at uncompressed: Int64, total: Int64) -> (number: Int, uncompressed: Range<Int64>) {
        let number = ends.partitioningIndex { $0 > uncompressed }
        let start = number == 0 ? 0 : ends[number - 1]
        return (number, start..<max(start, number < ends.count ? ends[number] : total))
    }

    /// Returns the trailer and header between the compressed stream of a member and that of the next.
    func border(after number: Int, header: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: checksums[number])
        let start = number == 0 ? 0 : ends[number - 1]
        bytes.append(littleEndian: UInt32(truncatingIfNeeded: ends[number] - start))
        return bytes + header
    }
}

/// Compresses each member separately and writes the trailers and headers between them.
final class MemberEncoder: ExactEncoder {
    private let encoder: any ExactEncoder
    private let members: GzipMembers
    private let header: [UInt8]

    init(_ encoder: any ExactEncoder, _ members: GzipMembers, header: [UInt8]) {
        (self.encoder, self.members, self.header) = (encoder, members, header)
    }

    var margin: Int { encoder.margin }

    func encode(_ window: InputWindow, from mark: inout DeflateCheckpoint, to goal: Int64) -> EncodedRun? {
        var bytes: [UInt8] = []
        while true {
            let (number, uncompressed) = members.range(at: mark.uncompressed, total: window.total)
            let held = uncompressed.clamped(to: window.start..<window.end)
            let part = InputWindow(
                bytes: UnsafeBufferPointer(
                    rebasing: window.bytes[
                        Int(held.lowerBound - window.start)..<Int(held.upperBound - window.start)]),
                start: held.lowerBound - uncompressed.lowerBound,
                total: uncompressed.upperBound == .max ? .max : Int64(uncompressed.count))
            var inner = mark
            inner.uncompressed -= uncompressed.lowerBound
            guard inner.isPossible(in: part.total) else { return nil }
            // The end of a member is the start of the next one, so it is not a checkpoint within this member.
            var isLast = false
            while !isLast {
                guard let run = encoder.encode(part, from: &inner, to: goal - uncompressed.lowerBound) else {
                    return nil
                }
                bytes += run.bytes
                isLast = run.isLast
                if !isLast, inner.uncompressed < part.total {
                    mark = inner
                    mark.uncompressed += uncompressed.lowerBound
                    return EncodedRun(bytes: bytes, isLast: false)
                }
            }
            mark = DeflateCheckpoint()
            mark.uncompressed = uncompressed.upperBound
            guard number < members.count else { return EncodedRun(bytes: bytes, isLast: true) }
            bytes += members.border(after: number, header: header)
            if mark.uncompressed >= goal { return EncodedRun(bytes: bytes, isLast: false) }
        }
    }
}

import HostedLog
import Support

/// Detects lost segments: each has a random ID and names the IDs of its predecessors (Sources/Hosted/bucket-format.md,
/// "Layout").
///
/// The link is a record with an invalid name. Every release, including 0.3.0, keeps it in a compaction and otherwise ignores it.
package struct SegmentChain: Sendable {
    private static let repository = "!segment"

    /// The segments that were read or written.
    package private(set) var ids: Set<UInt64> = []
    /// The predecessors that were not.
    package private(set) var gaps: Set<UInt64> = []
    /// The segments without a known successor.
    private var heads: Set<UInt64> = []

    static func link(_ id: UInt64, after predecessors: [UInt64] = []) throws -> HostedRecord {
        let bytes = ([id] + predecessors + [0, 0, 0]).prefix(4).flatMap { id in
            withUnsafeBytes(of: id.bigEndian) { [UInt8]($0) }
        }
        let key = HostedKey.blob(repository: repository, try Digest(.sha256, bytes: bytes))
        return HostedRecord(key).applying(HostedChange(key, .live, .empty), by: Author(writer: 1, time: 1))
    }

    func nextLink() throws -> HostedRecord {
        try Self.link(.random(in: 1 ... .max), after: Array(heads.prefix(3)))
    }

    mutating func add(_ records: [HostedRecord]) {
        for record in records {
            guard case .blob(let repository, let digest) = record.key, repository == Self.repository else {
                continue
            }
            let hex = digest.hex
            let numbers: [UInt64] = (0..<4).map { UInt64(hex.dropFirst($0 * 16).prefix(16), radix: 16) ?? 0 }
            if ids.insert(numbers[0]).inserted, gaps.remove(numbers[0]) == nil { heads.insert(numbers[0]) }
            for predecessor in numbers.dropFirst() where predecessor != 0 {
                heads.remove(predecessor)
                if !ids.contains(predecessor) { gaps.insert(predecessor) }
            }
        }
    }
}

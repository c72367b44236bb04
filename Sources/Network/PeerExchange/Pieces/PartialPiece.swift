package import Gossip

/// A partially received piece.
package struct PartialPiece: Sendable {
    /// A range of a body that one member sent.
    package struct Given: Sendable {
        package let node: NodeID
        package let range: Range<Int64>
        /// The digest of the bytes that the member sent.
        package let digest: [UInt8]

        /// Returns whether the member sent exactly these bytes.
        package func isOf(_ bytes: [UInt8]) -> Bool { PieceListStore.digest(bytes) == digest }
    }

    package let range: Range<Int64>
    /// The checksum of the whole piece according to the piece list, or nil if it is unknown.
    package var digest: [UInt8]?
    /// Keyed by start offset.
    private var parts: [Int64: [UInt8]] = [:]
    /// The member that sent each part. Parts from other sources have no entry.
    private var contributors: [Int64: NodeID] = [:]
    package private(set) var count: Int64 = 0

    package init(_ range: Range<Int64>, digest: [UInt8]? = nil) {
        (self.range, self.digest) = (range, digest)
    }

    /// Adds those of the bytes that fill gaps.
    /// - Parameter trafficSource: the member that sent the bytes, or nil for another source.
    package mutating func add(_ bytes: [UInt8], at start: Int64, from trafficSource: NodeID? = nil) {
        let run = start..<start + Int64(bytes.count)
        for gap in gaps where gap.overlaps(run) {
            let part = gap.clamped(to: run)
            parts[part.lowerBound] =
                part == run
                ? bytes : Array(bytes[Int(part.lowerBound - start)..<Int(part.upperBound - start)])
            contributors[part.lowerBound] = trafficSource
            count += Int64(part.count)
        }
    }

    /// The missing ranges, in order.
    package var gaps: [Range<Int64>] {
        var (gaps, end) = ([Range<Int64>](), range.lowerBound)
        for start in parts.keys.sorted() {
            if start > end { gaps.append(end..<start) }
            end = start + Int64(parts[start]?.count ?? 0)
        }
        if end < range.upperBound { gaps.append(end..<range.upperBound) }
        return gaps
    }

    /// The offset of the first missing byte.
    package var contiguousEnd: Int64 { gaps.first?.lowerBound ?? range.upperBound }

    /// The parts that members sent, in order.
    package var given: [Given] {
        contributors.sorted { $0.key < $1.key }.compactMap { start, node in
            parts[start].map { bytes in
                Given(
                    node: node, range: start..<start + Int64(bytes.count),
                    digest: PieceListStore.digest(bytes))
            }
        }
    }

    /// The number of bytes that each member sent.
    var senders: [NodeID: Int64] {
        contributors.reduce(into: [:]) { $0[$1.value, default: 0] += Int64(parts[$1.key]?.count ?? 0) }
    }

    /// Returns the bytes of `run`, or nil if any are missing.
    func bytes(_ run: Range<Int64>) -> [UInt8]? {
        guard range.clamped(to: run) == run, !gaps.contains(where: { $0.overlaps(run) }) else { return nil }
        var bytes: [UInt8] = []
        for start in parts.keys.sorted() {
            guard let part = parts[start], start < run.upperBound, start + Int64(part.count) > run.lowerBound
            else { continue }
            bytes +=
                part[
                    Int(max(run.lowerBound, start) - start)..<min(part.count, Int(run.upperBound - start))]
        }
        return bytes
    }

    /// The complete piece, or nil while bytes are missing.
    package var whole: [UInt8]? {
        guard count == Int64(range.count) else { return nil }
        if parts.count == 1 { return parts.values.first }
        // Append part by part, because a joined sequence is copied byte by byte.
        var piece: [UInt8] = []
        piece.reserveCapacity(range.count)
        for start in parts.keys.sorted() { piece += parts[start] ?? [] }
        return piece
    }

    /// Whether the piece is complete and matches its digest in the piece list.
    package var isRight: Bool {
        guard let digest, let whole else { return false }
        return PieceCheck(whole, at: range.lowerBound, against: digest).isRight
    }
}

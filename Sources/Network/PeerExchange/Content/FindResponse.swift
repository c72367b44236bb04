internal import ChunkStore
package import Support

internal import struct FoundationEssentials.Date

/// A peer's description of content that it has, in response to `find` (Sources/Gossip/wire-formats.md).
package struct FindResponse: Hashable, Sendable {
    /// The maximum number of byte ranges in one response; further ranges are omitted.
    package static let rangeLimit = 256
    /// The maximum size of content sent inline with the response, in bytes.
    package static let inlineLimit = 64 << 10

    package var metadata: ContentMetadata
    package var transfer: TransferKey
    package var isComplete: Bool
    /// Whether the peer is still downloading the content from upstream, rather than from other peers.
    package var isFed: Bool
    /// Whether the peer is downloading the content from peers that have more of it or are receiving it.
    package var isFollowing: Bool
    package var present: [Range<Int64>]
    package var pieces: PieceList.Part?
    package var bytes: [UInt8]?

    package init(
        metadata: ContentMetadata, transfer: TransferKey, isComplete: Bool, isFed: Bool = false,
        isFollowing: Bool = false,
        present: [Range<Int64>],
        pieces: PieceList.Part? = nil, bytes: [UInt8]? = nil
    ) {
        (self.metadata, self.transfer, self.isComplete) = (metadata, transfer, isComplete)
        (self.isFed, self.present, self.pieces, self.bytes) = (isFed, present, pieces, bytes)
        self.isFollowing = isFollowing
    }

    /// Returns whether the peer has bytes outside the ranges in `present`.
    func adds(to present: [Range<Int64>]) -> Bool {
        isComplete || self.present.contains { run in !present.contains { $0.clamped(to: run) == run } }
    }

    package var encoded: [UInt8] {
        var writer = WireWriter(capacity: 256)
        metadata.write(to: &writer)
        transfer.write(to: &writer)
        let flags = [isComplete, pieces != nil, bytes != nil, isFed, isFollowing, pieces?.kind == .states]
        writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
        let runs = present.prefix(Self.rangeLimit)
        writer.writeNumber(runs.count)
        for run in runs {
            writer.write(run.lowerBound)
            writer.write(run.upperBound)
        }
        pieces?.write(to: &writer)
        if let bytes { writer.writeBlock(bytes) }
        return writer.bytes
    }

    package init(parsing encoded: [UInt8]) throws(WireError) {
        var reader = WireReader(encoded)
        metadata = try ContentMetadata(from: &reader)
        transfer = try TransferKey(from: &reader)
        let flags: UInt8 = try reader.read()
        isComplete = flags & 1 != 0
        isFed = flags & 8 != 0
        isFollowing = flags & 16 != 0
        var present: [Range<Int64>] = []
        var last: Int64 = -1
        for _ in 0..<(try reader.readCount(limit: Self.rangeLimit)) {
            let (start, end): (Int64, Int64) = (try reader.read(), try reader.read())
            guard start > last, end > start, end <= PeerExchange.sizeLimit else {
                throw .malformed("byte ranges out of order")
            }
            present.append(start..<end)
            last = end
        }
        self.present = present
        pieces =
            flags & 2 != 0
            ? try PieceList.Part(from: &reader, kind: flags & 32 != 0 ? .states : .hashes) : nil
        bytes = flags & 4 != 0 ? Array(try reader.readBlock(limit: Self.inlineLimit)) : nil
    }
}

extension ContentMetadata {
    init(from reader: inout WireReader) throws(WireError) {
        let flags: UInt8 = try reader.read()
        let digest = flags & 1 != 0 ? try Digest(from: &reader) : nil
        var size: Int64?
        if flags & 2 != 0 {
            let value: Int64 = try reader.read()
            guard (0...PeerExchange.sizeLimit).contains(value) else {
                throw .malformed("invalid size \(value)")
            }
            size = value
        }
        let h1 = flags & 4 != 0 ? try reader.readText(limit: 128) : nil
        let contentType = flags & 8 != 0 ? try reader.readText(limit: 256) : nil
        guard let verified = Verification(rawValue: Int(try reader.read(UInt8.self))) else {
            throw .malformed("unknown verification type")
        }
        self.init(
            // Content is private unless it is flagged as public.
            digest: digest, size: size, h1: h1, access: flags & 16 != 0 ? .public : .private,
            verified: verified,
            contentType: contentType, origin: Origin(try reader.readText(limit: 512)),
            learned: Date(milliseconds: try reader.read()), checked: Date(milliseconds: try reader.read()))
    }

    func write(to writer: inout WireWriter) {
        writer.write(
            UInt8(
                (digest == nil ? 0 : 1) | (size == nil ? 0 : 2) | (h1 == nil ? 0 : 4)
                    | (contentType == nil ? 0 : 8) | (access == .public ? 16 : 0)))
        digest?.write(to: &writer)
        if let size { writer.write(size) }
        if let h1 { writer.writeText(h1) }
        if let contentType { writer.writeText(String(contentType.prefix(200))) }
        writer.write(UInt8(verified.rawValue))
        writer.writeText(String(origin.text.prefix(200)))
        writer.write(learned.milliseconds)
        writer.write(checked.milliseconds)
    }
}

extension Date {
    /// Milliseconds since 1970.
    var milliseconds: Int64 { Int64(max(0, min(timeIntervalSince1970, 1e12)) * 1000) }
    init(milliseconds: Int64) { self.init(timeIntervalSince1970: Double(milliseconds) / 1000) }
}

package import Support

/// A request about a parked download (Sources/Gossip/wire-formats.md). It is the request of `PeerService.partials`.
package struct PartialRequest: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        /// Requests the `PartialRanges`.
        case list
        /// Requests offered bytes, at most those of one piece.
        case read(Range<Int64>)
        /// Reports that the blob had another digest when it was completed from these bytes.
        case reject
    }

    package let content: ContentRequest
    package let action: Action

    package init(_ action: Action, of content: ContentRequest) {
        (self.action, self.content) = (action, content)
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        content.write(to: &writer)
        switch action {
        case .list: writer.write(UInt8(1))
        case .read(let range):
            writer.write(UInt8(2))
            writer.write(range.lowerBound)
            writer.write(UInt32(clamping: range.count))
        case .reject: writer.write(UInt8(3))
        }
        return writer.bytes
    }

    /// Returns nil for an action of a later release.
    package init?(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        content = try ContentRequest(from: &reader)
        switch try reader.read(UInt8.self) {
        case 1: action = .list
        case 2:
            let (start, count) = (try reader.read(Int64.self), Int64(try reader.read(UInt32.self)))
            guard (0..<PeerExchange.sizeLimit).contains(start), (1...PeerExchange.pieceLength).contains(count)
            else { throw .malformed("invalid range of \(count) bytes at \(start)") }
            action = .read(start..<start + count)
        case 3: action = .reject
        default: return nil
        }
    }
}

/// The size of a blob, and the ranges of it that a parked download offers.
package struct PartialRanges: Hashable, Sendable {
    /// The maximum number of ranges in a reply; further ranges are omitted.
    package static let limit = 4096

    package let size: Int64
    /// In order, and not adjacent.
    package let ranges: [Range<Int64>]

    package init(size: Int64, ranges: [Range<Int64>]) {
        (self.size, self.ranges) = (size, Array(ranges.prefix(Self.limit)))
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(size)
        writer.writeNumber(ranges.count)
        for range in ranges {
            writer.write(range.lowerBound)
            writer.write(range.upperBound)
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        let size: Int64 = try reader.read()
        guard (0...PeerExchange.sizeLimit).contains(size) else { throw .malformed("invalid size \(size)") }
        var ranges: [Range<Int64>] = []
        for _ in 0..<(try reader.readCount(limit: Self.limit)) {
            let (start, end): (Int64, Int64) = (try reader.read(), try reader.read())
            guard start > ranges.last?.upperBound ?? -1, end > start, end <= size else {
                throw .malformed("byte ranges out of order")
            }
            ranges.append(start..<end)
        }
        self.init(size: size, ranges: ranges)
    }
}

package import FetchPlanning
internal import Gossip
package import Support

/// The request of `PeerService.leases` (Sources/Gossip/wire-formats.md).
extension ZoneClaim {
    /// The longest window and limit, in milliseconds.
    private static let longestWait: UInt64 = 3000

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(id.rawValue)
        writer.write(serial)
        writer.write(state.rawValue)
        writer.write(pace.rawValue)
        writer.write(UInt8((isRenewal ? 1 : 0) | (distance == nil ? 0 : 2)))
        for wait in [window, limit] {
            writer.writeNumber(min(UInt64(clamping: wait.nanoseconds / 1_000_000), Self.longestWait))
        }
        distance?.write(to: &writer)
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        self.init(InventoryID(rawValue: try reader.read()), serial: try reader.read())
        guard let state = State(rawValue: try reader.read()) else {
            throw .malformed("unknown state of a claim")
        }
        self.state = state
        pace = Pace(rawValue: try reader.read()) ?? .limited
        let flags: UInt8 = try reader.read()
        isRenewal = flags & 1 != 0
        window = .milliseconds(try reader.readNumber(limit: Self.longestWait))
        limit = .milliseconds(try reader.readNumber(limit: Self.longestWait))
        distance = flags & 2 != 0 ? try UpstreamDistance(from: &reader) : nil
    }
}

/// The reply of `PeerService.leases`.
extension ZoneAnswer {
    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(UInt8((position == nil ? 0 : 1) | (isContested ? 2 : 0) | (rival == nil ? 0 : 4)))
        if let position { writer.writeNumber(position) }
        writer.writeNumber(ahead.count)
        for fetcher in ahead { fetcher.write(to: &writer) }
        rival?.write(to: &writer)
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        let flags: UInt8 = try reader.read()
        self.init(isContested: flags & 2 != 0)
        position = flags & 1 != 0 ? Int(try reader.readNumber(limit: 1 << 16)) : nil
        for _ in 0..<(try reader.readCount(limit: Self.aheadLimit)) {
            ahead.append(try Fetcher(from: &reader))
        }
        rival = flags & 4 != 0 ? try Fetcher(from: &reader) : nil
    }
}

extension ZoneAnswer.Fetcher {
    fileprivate func write(to writer: inout WireWriter) {
        writer.write(node.bytes)
        distance.write(to: &writer)
        writer.write(pace.rawValue)
        writer.write(UInt8(isActive ? 1 : 0))
    }

    fileprivate init(from reader: inout WireReader) throws(WireError) {
        self.init(try NodeID(from: &reader), distance: try UpstreamDistance(from: &reader))
        pace = ZoneClaim.Pace(rawValue: try reader.read()) ?? .limited
        isActive = try reader.read(UInt8.self) & 1 != 0
    }
}

extension UpstreamDistance {
    fileprivate func write(to writer: inout WireWriter) {
        writer.write(hops)
        writer.write(UInt32(clamping: roundTrip.nanoseconds / 1000))
    }

    fileprivate init(from reader: inout WireReader) throws(WireError) {
        self.init(hops: try reader.read(), roundTrip: .microseconds(try reader.read(UInt32.self)))
    }
}

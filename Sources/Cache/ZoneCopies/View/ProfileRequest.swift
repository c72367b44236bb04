package import ChunkStore
package import CopyPlacement
package import Support

/// What a member declares about its store.
package struct StoreDeclaration: Hashable, Sendable {
    /// Larger sizes are rejected, so that sums of them cannot overflow.
    static let byteLimit: Int64 = 1 << 56

    package var capacity: Int64
    package var isSteady: Bool
    /// Nil if the member accepts no copies.
    package var room: CopyRoom?
    /// Whether the member has failed to reach an upstream.
    package var hasOutage = false

    package init(capacity: Int64, isSteady: Bool, room: CopyRoom?) {
        (self.capacity, self.isSteady, self.room) = (capacity, isSteady, room)
    }

    package init(from reader: inout WireReader) throws(WireError) {
        let flags: UInt8 = try reader.read()
        var sizes: [Int64] = []
        for _ in 0..<4 {
            let size: Int64 = try reader.read()
            guard size.magnitude <= Self.byteLimit else { throw .malformed("invalid store size \(size)") }
            sizes.append(size)
        }
        var room = CopyRoom(free: sizes[1], surplus: sizes[2], duplicate: sizes[3])
        if flags & 4 != 0 {
            room.ranksByValue = true
            room.lacking = Int64(try reader.readNumber(limit: UInt64(Self.byteLimit)))
            room.victim = try CopyRoom.Victim(trailing: &reader)
        }
        self.init(capacity: sizes[0], isSteady: flags & 1 != 0, room: flags & 2 != 0 ? room : nil)
        hasOutage = flags & 8 != 0
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        let flags = [isSteady, room != nil, room?.ranksByValue == true, hasOutage]
        writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
        let sizes: [Int64] = [capacity, room?.free ?? 0, room?.surplus ?? 0, room?.duplicate ?? 0]
        for size in sizes {
            writer.write(min(max(size, -Self.byteLimit), Self.byteLimit))
        }
        if let room, room.ranksByValue {
            writer.writeNumber(UInt64(clamping: min(room.lacking, Self.byteLimit)))
            room.victim?.write(to: &writer)
        }
        return writer.bytes
    }
}

/// A request to `PeerService.storeProfile` (Sources/Gossip/wire-formats.md, "Store profiles").
package enum ProfileRequest: Hashable, Sendable {
    /// The use of a blob, which is named by its inventory ID. The present is at time 0.
    package struct Use: Hashable, Sendable {
        package let item: UInt64
        package let use: ContentUse

        package init(item: UInt64, use: ContentUse) {
            self.item = item
            self.use = use
        }
    }

    /// Carries the caller's declaration. The reply is the receiver's.
    case exchange(StoreDeclaration)
    /// Asks for this many zero bytes, to measure the link.
    case padding(Int)
    /// Asks for the receiver's holdings from an offset. `known` is the version that the caller has, or 0.
    case holdings(known: UInt64, offset: Int)
    /// Reports what has been pulled through the caller.
    case uses([Use])

    static let useLimit = 4096
    static let paddingLimit = 1 << 20

    /// Returns nil for a type that this release does not answer. Bytes after the known fields are ignored.
    package init?(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1: self = .exchange(try StoreDeclaration(from: &reader))
        case 2: self = .padding(Int(try reader.readNumber(limit: UInt64(Self.paddingLimit))))
        case 4: self = .holdings(known: try reader.read(), offset: try reader.readCount(limit: 1 << 30))
        case 5:
            var uses: [Use] = []
            for _ in 0..<(try reader.readCount(limit: Self.useLimit)) {
                uses.append(Use(item: try reader.read(), use: try ContentUse(from: &reader)))
            }
            self = .uses(uses)
        default: return nil
        }
    }

    package var encoded: [UInt8] {
        switch self {
        case .exchange(let declaration): return [1] + declaration.encoded
        case .padding(let size):
            var writer = WireWriter()
            writer.writeNumber(size)
            return [2] + writer.bytes
        case .holdings(let known, let offset):
            var writer = WireWriter()
            writer.write(known)
            writer.writeNumber(offset)
            return [4] + writer.bytes
        case .uses(let uses):
            var writer = WireWriter()
            writer.writeNumber(uses.count)
            for entry in uses {
                writer.write(entry.item)
                entry.use.write(to: &writer)
            }
            return [5] + writer.bytes
        }
    }
}

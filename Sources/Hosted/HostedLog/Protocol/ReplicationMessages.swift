import Support

/// The registries and modules that a node replicates.
package struct ReplicationScope: Hashable, Sendable {
    package var registries: [String]
    /// Globs as in GOPRIVATE.
    package var modules: [String]
    /// A hash of the settings that exclude modules although a glob matches them, and of the kinds of records
    /// that the node reads.
    package var exclusions: UInt64 = 0

    package init(registries: [String] = [], modules: [String] = []) {
        (self.registries, self.modules) = (registries, modules)
    }

    package var isEmpty: Bool { registries.isEmpty && modules.isEmpty }

    /// Returns a hash of this scope and another.
    package func hash(with other: ReplicationScope) -> UInt64 {
        var writer = WireWriter()
        write(to: &writer)
        other.write(to: &writer)
        return Digest(of: writer.bytes).shortID
    }

    init(from reader: inout WireReader) throws(WireError) {
        func name(_ reader: inout WireReader) throws(WireError) -> String { try reader.readText(limit: 1024) }
        self.init(
            registries: try reader.readList(limit: 4096, name),
            modules: try reader.readList(limit: 4096, name))
        exclusions = try reader.read()
    }

    func write(to writer: inout WireWriter) {
        for list in [registries, modules] {
            writer.writeNumber(list.count)
            for name in list { writer.writeText(name) }
        }
        writer.write(exclusions)
    }
}

/// A request between nodes that host the same content (Sources/Hosted/replication-format.md).
package enum ReplicationRequest: Hashable, Sendable {
    /// The maximum number of blobs in one request.
    package static let blobLimit = 4096

    /// Asks for the changes to the peer's log and holdings. With `lock`, also asks whether the peer is about to write
    /// to that group. The reply is a `SyncReply`.
    case sync(ReplicationScope, LogCursor, HoldingsCursor, lock: HostedGroup?)
    /// Asks the peer to store these blobs, after reading the requester's log if `readsLog` is set. The reply is a
    /// `StoreReply`. The request is repeated with the same ID while the reply is `pending`.
    case store(id: UInt64, HostedGroup, [HostedBlob], readsLog: Bool)
    /// Asks which of these blobs the peer can serve for the group. The reply is a `LocateReply`.
    case locate(HostedGroup, [Digest])
    /// Asks when the peer last served these manifests, and for its pins. The reply is an `ImageUsage`.
    case usage(HostedGroup, [Digest])
    /// Asks which of these blobs the peer stores, even if they were deleted. The reply is a `LocateReply`.
    case recover(HostedGroup, [Digest])
    /// A part of a client's upload that began on the peer. The bytes are opaque to replication.
    case upload([UInt8])

    /// - Returns: nil for a request of a later release.
    package static func decode(_ bytes: [UInt8]) throws(WireError) -> ReplicationRequest? {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1:
            return .sync(
                try ReplicationScope(from: &reader), try LogCursor(from: &reader),
                try HoldingsCursor(from: &reader),
                lock: try reader.readFlag() ? try HostedGroup(from: &reader) : nil)
        case 2:
            return .store(
                id: try reader.read(), try HostedGroup(from: &reader),
                try reader.readList(limit: blobLimit, HostedBlob.init(from:)), readsLog: try reader.readFlag()
            )
        case 3:
            return .locate(
                try HostedGroup(from: &reader), try reader.readList(limit: blobLimit, Digest.init(from:)))
        case 4: return .upload(Array(reader.rest))
        case 16:
            return .usage(
                try HostedGroup(from: &reader), try reader.readList(limit: blobLimit, Digest.init(from:)))
        case 17:
            return .recover(
                try HostedGroup(from: &reader), try reader.readList(limit: blobLimit, Digest.init(from:)))
        default: return nil
        }
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        func write(_ kind: UInt8, _ group: HostedGroup, _ digests: [Digest]) {
            writer.write(kind)
            group.write(to: &writer)
            writer.writeNumber(digests.count)
            for digest in digests { digest.write(to: &writer) }
        }
        switch self {
        case .sync(let scope, let cursor, let holdings, let lock):
            writer.write(UInt8(1))
            scope.write(to: &writer)
            cursor.write(to: &writer)
            holdings.write(to: &writer)
            writer.writeFlag(lock != nil)
            lock?.write(to: &writer)
        case .store(let id, let group, let blobs, let readsLog):
            writer.write(UInt8(2))
            writer.write(id)
            group.write(to: &writer)
            writer.writeNumber(blobs.count)
            for blob in blobs { blob.write(to: &writer) }
            writer.writeFlag(readsLog)
        case .locate(let group, let digests): write(3, group, digests)
        case .usage(let group, let digests): write(16, group, digests)
        case .recover(let group, let digests): write(17, group, digests)
        case .upload(let bytes):
            writer.write(UInt8(4))
            writer.write(bytes)
        }
        return writer.bytes
    }
}

package struct SyncReply: Hashable, Sendable {
    package var scope = ReplicationScope()
    /// The ticket of the responder's own attempt to lock the group, if it is making one.
    package var ticket: UInt64?
    package var records: [HostedRecord] = []
    package var cursor = LogCursor()
    package var hasMore = false
    package var holdings = HoldingsPage()

    package init() {}

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        scope = try ReplicationScope(from: &reader)
        ticket = try reader.readFlag() ? try reader.read(UInt64.self) : nil
        records = try reader.readList(HostedRecord.init(from:))
        (cursor, hasMore) = (try LogCursor(from: &reader), try reader.readFlag())
        holdings.start = try HoldingsCursor(from: &reader)
        holdings.changes = try reader.readList(limit: HoldingsPage.limit) { reader throws(WireError) in
            HoldingsPage.Change(id: try reader.read(), isStored: try reader.readFlag())
        }
        holdings.hasMore = try reader.readFlag()
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        scope.write(to: &writer)
        writer.writeFlag(ticket != nil)
        if let ticket { writer.write(ticket) }
        writer.writeNumber(records.count)
        for record in records { record.write(to: &writer) }
        cursor.write(to: &writer)
        writer.writeFlag(hasMore)
        holdings.start.write(to: &writer)
        writer.writeNumber(holdings.changes.count)
        for change in holdings.changes {
            writer.write(change.id)
            writer.writeFlag(change.isStored)
        }
        writer.writeFlag(holdings.hasMore)
        return writer.bytes
    }
}

package enum StoreReply: Hashable, Sendable {
    /// The records and blobs are on disk.
    case stored
    case pending
    /// The peer has no room.
    case full
    /// The peer cannot connect to the requester.
    case unreachable
    case failed(String)

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case 0: self = .stored
        case 1: self = .pending
        case 2: self = .full
        case 3: self = .unreachable
        default: self = .failed(try reader.readText(limit: 2000))
        }
    }

    package var encoded: [UInt8] {
        switch self {
        case .stored: return [0]
        case .pending: return [1]
        case .full: return [2]
        case .unreachable: return [3]
        case .failed(let reason):
            var writer = WireWriter()
            writer.write(UInt8(4))
            writer.writeText(String(reason.unicodeScalars.prefix(400)))
            return writer.bytes
        }
    }
}

package struct LocateReply: Hashable, Sendable {
    /// The requested blobs that the peer can serve.
    package var blobs: [HostedBlob]

    package init(_ blobs: [HostedBlob]) { self.blobs = blobs }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        blobs = try reader.readList(limit: ReplicationRequest.blobLimit, HostedBlob.init(from:))
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.writeNumber(blobs.count)
        for blob in blobs { blob.write(to: &writer) }
        return writer.bytes
    }
}

extension HoldingsCursor {
    init(from reader: inout WireReader) throws(WireError) {
        self.init()
        (epoch, position) = (try reader.read(), try reader.readCount(limit: 1 << 40))
    }

    func write(to writer: inout WireWriter) {
        writer.write(epoch)
        writer.writeNumber(position)
    }
}

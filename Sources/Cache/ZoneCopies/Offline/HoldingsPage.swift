package import Support

/// A member's reply to a request for its holdings (Sources/Gossip/wire-formats.md, "Holdings").
package struct HoldingsPage: Hashable, Sendable {
    /// What a member reports anew with every reply.
    package struct Activity: Hashable, Sendable {
        static let downloadLimit = 1024

        /// The member's clock, in milliseconds since 1970.
        package var time: Int64 = 0
        /// The counters of `WANUsage`.
        package var linkBytes: Int64 = 0
        package var bytesToClients: Int64 = 0
        package var bytesToOtherZones: Int64 = 0
        /// The names that it is downloading.
        package var downloads: [PartKey] = []

        package init() {}
    }

    static let pageSize = 1 << 20
    /// The largest list of holdings, which has room for several million names.
    static let listLimit = 256 << 20

    package var activity: Activity
    /// Identifies the list. It is never 0.
    package var version: UInt64
    /// The size of the whole list.
    package var size: Int
    /// The list from the requested offset, or nothing if the caller has this version.
    package var bytes: [UInt8]

    package init(activity: Activity, version: UInt64, size: Int, bytes: [UInt8]) {
        self.activity = activity
        self.version = version
        self.size = size
        self.bytes = bytes
    }

    /// Bytes after the known fields are ignored.
    package init(parsing reply: [UInt8]) throws(WireError) {
        var reader = WireReader(reply)
        let byteLimit = UInt64(StoreDeclaration.byteLimit >> 4)
        activity = Activity()
        activity.time = try reader.readTime()
        activity.linkBytes = Int64(try reader.readNumber(limit: byteLimit))
        activity.bytesToClients = Int64(try reader.readNumber(limit: byteLimit))
        activity.bytesToOtherZones = Int64(try reader.readNumber(limit: byteLimit))
        for _ in 0..<(try reader.readCount(limit: Activity.downloadLimit)) {
            activity.downloads.append(PartKey(rawValue: try reader.read()))
        }
        version = try reader.read()
        size = try reader.readCount(limit: Self.listLimit)
        bytes = Array(try reader.readBlock(limit: Self.pageSize))
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.writeTime(activity.time)
        for count in [activity.linkBytes, activity.bytesToClients, activity.bytesToOtherZones] {
            writer.writeNumber(UInt64(clamping: count))
        }
        writer.writeNumber(activity.downloads.count)
        for key in activity.downloads { writer.write(key.rawValue) }
        writer.write(version)
        writer.writeNumber(size)
        writer.writeBlock(bytes)
        return writer.bytes
    }
}

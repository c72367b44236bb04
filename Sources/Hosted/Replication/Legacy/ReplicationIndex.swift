import Support

/// The repositories that a node has in a hosted registry, with the digest of each one's list.
struct ReplicationIndex: Sendable, Equatable {
    private static let version: UInt8 = 1

    var lists: [String: Digest]

    init(lists: [String: Digest]) { self.lists = lists }

    init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == Self.version else { throw .malformed("unsupported version") }
        lists = [:]
        for _ in 0..<(try reader.readCount(limit: ReplicationList.limit)) {
            let name = try reader.readText(limit: 255)
            lists[name] = try Digest(from: &reader)
        }
        try reader.expectEnd()
    }

    var bytes: [UInt8] {
        var writer = WireWriter(capacity: lists.count * 80)
        writer.write(Self.version)
        writer.writeNumber(lists.count)
        for (name, digest) in lists.sorted(by: { $0.key < $1.key }) {
            writer.writeText(name)
            digest.write(to: &writer)
        }
        return writer.bytes
    }
}

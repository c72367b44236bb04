import Gossip
import Support

/// The lists of client nodes that belong to the reports of a `FleetTable`, by the key of the node that vouches.
package struct ReceivedClientLists: Sendable {
    /// In bytes, the size of all lists from which on a node's first list is no longer accepted.
    private static let byteLimit = 64 << 20
    private static let magic = Array("edgenode-client-lists-v1\n".utf8)

    private var lists: [NodeID: ReceivedClientList] = [:]
    private var byteCount = 0
    /// Counts the changes of the complete lists.
    package private(set) var revision = 0

    subscript(member: NodeID) -> ReceivedClientList? { lists[member] }

    /// Returns the list that a node's latest report names, once it has arrived.
    package func currentList(of member: NodeID) -> ClientNodeList? {
        lists[member].flatMap { $0.isCurrent ? $0.list : nil }
    }

    /// Returns the pages to request from the sender of a report. There are none if a later report has replaced it.
    package func missingPages(of signed: SignedReport) -> ClientNodeList.PageSet {
        guard let received = lists[signed.node], received.summary == signed.report.clientNodes,
            hasRoom(for: signed.node)
        else { return 0 }
        return received.missingPages
    }

    private func hasRoom(for member: NodeID) -> Bool {
        byteCount < (lists[member]?.list == nil ? Self.byteLimit : 2 * Self.byteLimit)
    }

    private mutating func update(_ member: NodeID, _ change: (inout ReceivedClientList?) -> Void) {
        let before = lists[member]
        change(&lists[member])
        byteCount += (lists[member]?.byteCount ?? 0) - (before?.byteCount ?? 0)
        if lists[member]?.list?.hash != before?.list?.hash { revision += 1 }
    }

    /// - Parameter summary: that of the node's latest report. Nil removes the node's list.
    mutating func expect(_ summary: ClientListSummary?, from member: NodeID) {
        guard summary != lists[member]?.summary else { return }
        update(member) { received in
            guard let summary else {
                received = nil
                return
            }
            received = received ?? ReceivedClientList(summary)
            received?.expect(summary)
        }
    }

    package mutating func add(_ parts: [[UInt8]], of member: NodeID) {
        guard !parts.isEmpty, hasRoom(for: member) else { return }
        update(member) { $0?.add(parts) }
    }

    /// The file `fleet/client-lists`.
    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(Self.magic)
        for member in lists.keys.sorted(by: { $0.bytes.lexicographicallyPrecedes($1.bytes) }) {
            guard let list = lists[member]?.list else { continue }
            writer.write(member.bytes)
            writer.writeBlock(list.encoded)
        }
        return writer.bytes
    }

    /// Adds encoded lists, except for those of nodes whose reports name none.
    package mutating func restore(_ bytes: [UInt8]) throws(WireError) {
        guard bytes.starts(with: Self.magic) else { throw .malformed("not a file of client nodes") }
        var reader = WireReader(bytes.dropFirst(Self.magic.count))
        while !reader.isAtEnd {
            let member = NodeID(bytes: Array(try reader.readBytes(NodeID.byteCount)))
            let list = try ClientNodeList(parsing: Array(try reader.readBlock(limit: reader.remaining)))
            guard let member, hasRoom(for: member) else { continue }
            update(member) { $0?.restore(list) }
        }
    }
}

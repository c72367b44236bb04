import Support

/// The section of a report with which a node vouches for its list of client nodes.
package struct ClientListSummary: Sendable, Equatable {
    static let hashLength = 12

    /// The hash of the list's index.
    package let hash: [UInt8]
    /// It includes the client nodes for which the list has no room.
    package let count: Int
    package let hasRunners: Bool
}

extension ReportSections {
    private static let clientNodesTag = Tag(11)

    var clientNodes: ClientListSummary? {
        get {
            guard let bytes = self[Self.clientNodesTag] else { return nil }
            var reader = WireReader(bytes)
            guard let hash = try? reader.readBytes(ClientListSummary.hashLength),
                let number = try? reader.readCount(limit: 1 << 24)
            else { return nil }
            return ClientListSummary(hash: Array(hash), count: number >> 1, hasRunners: number & 1 != 0)
        }
        set {
            self[Self.clientNodesTag] = newValue.map { summary in
                var writer = WireWriter()
                writer.write(summary.hash)
                writer.writeNumber(summary.count << 1 | (summary.hasRunners ? 1 : 0))
                return writer.bytes
            }
        }
    }
}

extension NodeReport {
    /// Nil if no client node has reported to the node.
    package var clientNodes: ClientListSummary? {
        get { sections?.clientNodes }
        set { sections?.clientNodes = newValue }
    }
}

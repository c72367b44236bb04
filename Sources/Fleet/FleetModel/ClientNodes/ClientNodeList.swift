import Support

/// The client nodes that one of a site's nodes vouches for, in the form in which they travel
/// (Sources/Fleet/wire-formats.md).
///
/// The list has an index and up to 64 pages. The index has the hash of each page, and the node's signed report has the
/// hash of the index. Any node can therefore pass the parts on, and a change costs only the index and one page.
package struct ClientNodeList: Sendable, Equatable {
    package typealias Hash = [UInt8]

    /// A set of pages, with one bit for each position in the index.
    package typealias PageSet = UInt64

    /// In bytes. A part travels in a URL, like a report.
    static let partLimit = SignedReport.byteLimit - 200
    private static let hashLength = ClientListSummary.hashLength
    private static let version: UInt8 = 1
    private static let pageLimit = PageSet.bitWidth
    private static let nodesPerPage = 6
    /// In bytes, the lengths of texts that are tried for a page.
    private static let detailLimits = [RolloutProgress.detailLimit, 80, 0]

    package let hash: Hash
    let index: [UInt8]
    let pages: [[UInt8]]
    package let nodes: [ClientNodeState]

    /// - Parameter pages: those that the index names, in its order.
    init(index: [UInt8], pages: [[UInt8]], nodes: [ClientNodeState]) {
        hash = Self.hash(of: index)
        self.index = index
        self.pages = pages
        self.nodes = nodes
    }

    package init(_ nodes: some Sequence<ClientNodeState>) {
        let sorted = nodes.sorted { $0.key.bytes.lexicographicallyPrecedes($1.key.bytes) }
        var count = 1
        while count < Self.pageLimit, count * Self.nodesPerPage < sorted.count { count *= 2 }
        // The key decides the page, so that a new client node moves no other.
        let groups = Dictionary(grouping: sorted) { Int($0.key.bytes[0]) % count }
        let pages = (0..<count).map { Self.page(of: groups[$0] ?? []) }
        var writer = WireWriter()
        writer.write(Self.version)
        writer.writeNumber(count)
        for page in pages { writer.write(Self.hash(of: page)) }
        self.init(index: writer.bytes, pages: pages, nodes: sorted)
    }

    /// Only for a list that this node has made.
    package var summary: ClientListSummary {
        ClientListSummary(hash: hash, count: nodes.count, hasRunners: nodes.contains { !$0.runners.isEmpty })
    }

    var byteCount: Int { pages.reduce(index.count) { $0 + $1.count } }

    // MARK: parts

    static func hash(of part: [UInt8]) -> Hash { Array(SHA256.hash(part).prefix(hashLength)) }

    /// Shortens the texts until the page fits, and then leaves out the client nodes for which there is no room.
    private static func page(of nodes: [ClientNodeState]) -> [UInt8] {
        var entries: [[UInt8]] = []
        for detailLimit in detailLimits {
            entries = nodes.map { $0.encoded(detailLimit: detailLimit) }
            let page = join(entries)
            if page.count <= partLimit { return page }
        }
        return batches(of: entries.sorted { $0.count < $1.count }, limit: partLimit).first ?? []
    }

    static func pageHashes(inIndex bytes: [UInt8]) throws(WireError) -> [Hash] {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == version else {
            throw .malformed("not a list of client nodes of this version")
        }
        var hashes: [Hash] = []
        for _ in 0..<(try reader.readCount(limit: pageLimit)) {
            hashes.append(Array(try reader.readBytes(hashLength)))
        }
        return hashes
    }

    static func nodes(inPage bytes: [UInt8]) throws(WireError) -> [ClientNodeState] {
        var nodes: [ClientNodeState] = []
        for entry in try blocks(in: bytes, limit: ClientNodeTable.limit) {
            nodes.append(try ClientNodeState(parsing: entry[...]))
        }
        return nodes
    }

    // MARK: messages

    /// The index and all pages as one message.
    package var encoded: [UInt8] { Self.join([index] + pages) }

    package init(parsing message: [UInt8]) throws(WireError) {
        let parts = try Self.parts(in: message)
        let pages = Array(parts.dropFirst())
        guard let index = parts.first, try Self.pageHashes(inIndex: index) == pages.map(Self.hash) else {
            throw .malformed("the list of client nodes is incomplete")
        }
        var nodes: [ClientNodeState] = []
        for page in pages { nodes += try Self.nodes(inPage: page) }
        self.init(index: index, pages: pages, nodes: nodes)
    }

    /// Returns the message for a receiver that has an earlier list. It is empty if nothing has changed, and leaves out
    /// the pages for which there is no room.
    /// - Parameter room: in bytes.
    package func changes(since earlier: ClientNodeList?, room: Int) -> [UInt8] {
        guard earlier?.hash != hash, Self.join([index]).count <= room else { return [] }
        let changed = pages.filter { earlier?.pages.contains($0) != true }
        return Self.batches(of: [index] + changed, limit: room).first ?? []
    }

    /// Returns the messages for a receiver that lacks some pages. The first one starts with the index.
    package func messages(for missing: PageSet) -> [[UInt8]] {
        guard missing != 0 else { return [] }
        let wanted = pages.indices.filter { missing >> $0 & 1 != 0 }.map { pages[$0] }
        return Self.batches(of: [index] + wanted, limit: SignedReport.byteLimit)
    }

    package static func parts(in message: [UInt8]) throws(WireError) -> [[UInt8]] {
        try blocks(in: message, limit: pageLimit + 1)
    }

    private static func blocks(in bytes: [UInt8], limit: Int) throws(WireError) -> [[UInt8]] {
        var reader = WireReader(bytes)
        var blocks: [[UInt8]] = []
        while !reader.isAtEnd {
            guard blocks.count < limit else { throw .malformed("the list of client nodes is too long") }
            blocks.append(Array(try reader.readBlock(limit: partLimit)))
        }
        return blocks
    }

    private static func join(_ blocks: [[UInt8]]) -> [UInt8] {
        var writer = WireWriter()
        for block in blocks { writer.writeBlock(block) }
        return writer.bytes
    }

    /// Joins blocks in their order into batches of at most `limit` bytes. A block that is longer is left out.
    private static func batches(of blocks: [[UInt8]], limit: Int) -> [[UInt8]] {
        var batches: [[UInt8]] = []
        for block in blocks.map({ join([$0]) }) where block.count <= limit {
            if let last = batches.last, last.count + block.count <= limit {
                batches[batches.count - 1] += block
            } else {
                batches.append(block)
            }
        }
        return batches
    }
}

/// Collects the parts of the `ClientNodeList` that a node's latest report names.
struct ReceivedClientList: Sendable {
    private struct Arrival: Sendable {
        let index: [UInt8]
        let hashes: [ClientNodeList.Hash]
        var pages: [ClientNodeList.Hash: [UInt8]] = [:]
    }

    private(set) var summary: ClientListSummary
    /// The last list that has arrived completely. It may be older than the report.
    private(set) var list: ClientNodeList?
    private var arrival: Arrival?

    init(_ summary: ClientListSummary) { self.summary = summary }

    var isCurrent: Bool { list?.hash == summary.hash }

    var byteCount: Int { (list?.byteCount ?? 0) + (arrival?.pages.values.reduce(0) { $0 + $1.count } ?? 0) }

    /// All pages are missing until the index has arrived.
    var missingPages: ClientNodeList.PageSet {
        if isCurrent { return 0 }
        guard let arrival else { return .max }
        let missing = arrival.hashes.indices.filter { arrival.pages[arrival.hashes[$0]] == nil }
        return missing.reduce(0) { $0 | 1 << $1 }
    }

    mutating func expect(_ next: ClientListSummary) {
        if next.hash != summary.hash { arrival = nil }
        summary = next
    }

    /// Ignores the parts that the report does not vouch for. A list that is malformed never becomes current.
    mutating func add(_ parts: [[UInt8]]) {
        guard !isCurrent, !parts.isEmpty else { return }
        if arrival == nil, let index = parts.first(where: { ClientNodeList.hash(of: $0) == summary.hash }),
            let hashes = try? ClientNodeList.pageHashes(inIndex: index)
        {
            arrival = Arrival(index: index, hashes: hashes)
        }
        guard var next = arrival else { return }
        for page in parts + (list?.pages ?? []) {
            let hash = ClientNodeList.hash(of: page)
            if next.hashes.contains(hash) { next.pages[hash] = page }
        }
        arrival = next
        let pages = next.hashes.compactMap { next.pages[$0] }
        guard pages.count == next.hashes.count,
            let nodes = try? pages.flatMap({ try ClientNodeList.nodes(inPage: $0) })
        else { return }
        list = ClientNodeList(index: next.index, pages: pages, nodes: nodes)
        arrival = nil
    }

    /// Takes a list from a file or from another head office node. An outdated one is better than none.
    mutating func restore(_ saved: ClientNodeList) {
        guard list == nil || saved.hash == summary.hash else { return }
        list = saved
        if isCurrent { arrival = nil }
    }
}

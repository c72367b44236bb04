import HostedLog
import Support

/// The tags and manifests of one repository, with the references between them.
///
/// A tag leads to its manifest, an index to its platforms, and a manifest to its signatures: its referrers and the tags
/// that are derived from its digest.
package struct RetentionGraph: Sendable {
    package struct Node: Sendable {
        package let key: HostedKey
        /// The time of the last push by the pushing node's clock, in milliseconds since 1970.
        package let pushed: Int64
        /// The position of the last push in this node's log.
        package let position: UInt64
        /// The manifest, or the one that the tag points to.
        package let digest: Digest
        /// Nil for a tag.
        package let manifest: ManifestRecord?
        /// For a signature tag, the digest in its name.
        let signed: Digest?
        /// Whether the manifest that a signature tag names was deleted from this repository. If the repository never
        /// had it, the repository stores signatures for images elsewhere.
        let isOrphan: Bool

        package var tag: String? { if case .tag(_, let tag) = key { tag } else { nil } }
    }

    package let repository: String
    package private(set) var nodes: [Node] = []
    /// For each node, the nodes that it leads to.
    private(set) var edges: [[Int]] = []
    /// Whether each node is a signature of an existing manifest.
    private(set) var isSignature: [Bool] = []
    private var numbers: [HostedKey: Int] = [:]

    /// - Parameter keys: the distinct keys of the repository. Those that do not exist are ignored.
    package init(_ repository: String, keys: some Sequence<HostedKey>, in state: LogState) {
        self.repository = repository
        for key in keys {
            guard let node = Node(key, in: state) else { continue }
            numbers[key] = nodes.count
            nodes.append(node)
        }
        edges = Array(repeating: [], count: nodes.count)
        isSignature = Array(repeating: false, count: nodes.count)
        for (number, node) in nodes.enumerated() {
            let targets = (node.manifest?.children ?? [node.digest]).compactMap { self.number(of: $0) }
            edges[number] += targets
            guard let subject = (node.signed ?? node.manifest?.subject).flatMap({ self.number(of: $0) })
            else {
                continue
            }
            edges[subject].append(number)
            isSignature[number] = true
            if node.manifest == nil { for target in targets { isSignature[target] = true } }
        }
    }

    package func number(of key: HostedKey) -> Int? { numbers[key] }

    func number(of digest: Digest) -> Int? { numbers[.manifest(repository: repository, digest)] }

    /// Returns whether each node can be reached from `roots` without passing through `excluded`.
    func reach(from roots: [Int], excluding excluded: Set<Int> = []) -> [Bool] {
        var (isReached, pending) = (Array(repeating: false, count: nodes.count), roots)
        while let number = pending.popLast() {
            guard !isReached[number], !excluded.contains(number) else { continue }
            isReached[number] = true
            pending += edges[number]
        }
        return isReached
    }

    /// Returns `seeds` and everything that only they lead to, sorted by name.
    /// - Parameters:
    ///   - isForced: whether seeds are deleted even if a remaining node leads to them.
    ///   - isKept: whether a node stays, with everything that it leads to, even if only seeds lead to it.
    package func deletions(from seeds: [Int], isForced: Bool, keeping isKept: (Int) -> Bool) -> [Int] {
        let isReached = reach(from: seeds)
        let roots = nodes.indices.filter { !isReached[$0] || isKept($0) }
        let stays = reach(from: roots, excluding: isForced ? Set(seeds) : [])
        return nodes.indices.filter { !stays[$0] }.map { (name: nodes[$0].key.description, number: $0) }
            .sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }.map(\.number)
    }

    /// Returns the changes that delete nodes. The platforms of a deleted index are only released, so that they survive
    /// if another node has concurrently accepted an index that lists them.
    package func changes(deleting deleted: [Int], in state: LogState) -> [HostedChange] {
        let listed = Set(deleted.flatMap { nodes[$0].manifest?.children ?? [] })
        return deleted.map { number in
            let node = nodes[number]
            guard let manifest = node.manifest, listed.contains(node.digest) else {
                return state.tombstone(of: node.key)
            }
            return HostedChange(node.key, .released, .manifest(manifest))
        }
    }

    /// Returns how many images are among the nodes, and in the repository. An image is a tag that is no signature, or
    /// in a repository without such tags, a manifest that nothing leads to.
    package func imageCounts(among deleted: [Int]) -> (deleted: Int, total: Int) {
        var images = Set(nodes.indices.filter { nodes[$0].tag != nil && nodes[$0].signed == nil })
        if images.isEmpty { images = Set(nodes.indices).subtracting(edges.joined()) }
        return (deleted.count(where: images.contains), images.count)
    }

    /// Returns the distinct manifests and blobs that the repository no longer needs without these nodes.
    package func blobs(freedBy deleted: [Int]) -> [HostedBlob] {
        func blobs(_ node: Node) -> [HostedBlob] {
            node.manifest.map { [HostedBlob(node.digest, size: $0.size)] + $0.blobs } ?? []
        }
        guard !deleted.isEmpty else { return [] }
        let gone = Set(deleted)
        var seen = Set(nodes.indices.filter { !gone.contains($0) }.flatMap { blobs(nodes[$0]).map(\.digest) })
        return deleted.flatMap { blobs(nodes[$0]) }.filter { seen.insert($0.digest).inserted }
    }
}

extension RetentionGraph.Node {
    fileprivate init?(_ key: HostedKey, in state: LogState) {
        guard let record = state.record(key), let position = state.position(of: key) else { return nil }
        (self.key, self.position, pushed) = (key, position, record.pushTime)
        switch key {
        case .tag(let repository, let tag):
            guard let target = state.target(ofTag: tag, in: repository) else { return nil }
            let subject = key.signedDigest
            (digest, manifest, signed) = (target, nil, subject)
            isOrphan =
                subject.map { HostedKey.manifest(repository: repository, $0) }
                .map { state.record($0) != nil && !state.exists($0) } ?? false
        case .manifest(let repository, let own):
            guard let found = state.manifest(own, in: repository) else { return nil }
            (digest, manifest, signed, isOrphan) = (own, found, nil, false)
        case .blob, .module, .protection: return nil
        }
    }
}

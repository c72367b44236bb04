internal import GoModule
package import StatusReport
internal import Support

extension OfflineRule {
    private typealias Reason = NodeStatus.Survival.Reason

    /// A tag, a manifest, a blob of one repository, or a file of a module or checksum database.
    private struct Name {
        /// Identifies the bytes, which several names may share.
        var content: PartKey
        /// Nil if only members of release 0.7.0 have it, which report no sizes.
        var size: Int64?
        var holders: [Int]
        /// Nil for a name that a node can verify.
        var acceptance: Redundancy?
        var isPrivate = false
        var isHosted = false
        var isPrefetched = false
    }

    /// Counts the parts of the site's images and modules by whether they outlast the loss of any one node, or why they do not
    /// (docs/reference/copies.md, "The survival figure").
    package func survival(nodes: Int) -> NodeStatus.Survival {
        var amounts: [Reason?: NodeStatus.Survival.Amount] = [:]
        // Bytes are at risk if any of their names is.
        var sizes: [PartKey: (size: Int64?, risk: Reason?, holder: Int)] = [:]
        func count(_ name: Name) {
            guard let holder = name.holders.first else { return }
            let risk = risk(to: name)
            amounts[risk, default: .init()].names += 1
            let known = sizes[name.content]
            sizes[name.content] = (known?.size ?? name.size, known?.risk ?? risk, holder)
        }
        forEachImageName(count)
        forEachModuleName(count)

        var figure = NodeStatus.Survival(nodes: nodes)
        var unsized: Set<String> = []
        for content in sizes.values {
            amounts[content.risk, default: .init()] += .init(bytes: content.size ?? 0)
            if content.size == nil { unsized.insert(members[content.holder].name) }
        }
        figure.unknown = unknown + unsized.sorted().map { .init(node: $0, reason: Self.olderRelease) }
        figure.total = amounts.values.reduce(into: .init(), +=)
        figure.surviving = amounts[nil] ?? .init()
        figure.atRisk = Reason.allCases.compactMap { reason in amounts[reason].map { .init(reason, $0) } }
        return figure
    }

    /// Returns why a name does not survive, or nil if it does.
    private func risk(to name: Name) -> Reason? {
        if name.acceptance ?? Redundancy(holders: name.holders) == .safe { return nil }
        guard Set(name.holders).count == 1 else { return .notTrusted }
        let holder = name.holders[0]
        if members.count == 1, unknown.isEmpty { return .noLocalMember }
        if name.isHosted { return .hosted }
        if members[holder].room == nil { return .copyingOff }
        // A member that may not read the name is not meant to serve it.
        let readers = members.indices.filter {
            $0 != holder && (!name.isPrivate || members[$0].mayHavePrivate)
        }
        if readers.isEmpty {
            if unknown.isEmpty { return .private }
            return unknown.allSatisfy { $0.reason == Self.olderRelease } ? .olderRelease : .copying
        }
        if name.acceptance == .missing { return .notTrusted }
        guard let room = readers.compactMap({ members[$0].room }).max() else { return .copyingOff }
        if name.size ?? 0 > room { return .noRoom }
        return name.isPrefetched ? .prefetched : .copying
    }

    private func forEachImageName(_ body: (Name) -> Void) {
        for held in contents.tags.values {
            for same in Dictionary(grouping: held, by: \.value.target).values {
                let tag = same[0].value
                let isPrivate = same.contains { $0.value.use.isPrivate }
                body(
                    Name(
                        content: PartKey(publicBlob: tag.target),
                        size: contents.manifests[PartKey(tag.target, in: tag.repository)].map(\.sizes.first)
                            ?? 0,
                        holders: same.map(\.node),
                        acceptance: acceptance(
                            by: same.map { ($0.node, $0.value.authority) }, isPrivate: isPrivate),
                        isPrivate: isPrivate, isHosted: same.contains { $0.value.authority == .hosted },
                        isPrefetched: same.allSatisfy { $0.value.use.time == nil }))
            }
        }
        var links: [PartKey: Name] = [:]
        for manifest in contents.manifests.values {
            let digests = [manifest.digest] + [manifest.configuration].compactMap(\.self) + manifest.layers
            for (position, digest) in digests.enumerated() {
                let link = PartKey(digest, in: manifest.repository)
                guard let holders = contents.holders[link] else { continue }
                var name =
                    links[link]
                    ?? Name(content: PartKey(publicBlob: digest), holders: holders, isPrefetched: true)
                name.size = name.size ?? manifest.sizes.dropFirst(position).first
                name.isPrivate = name.isPrivate || manifest.use.isPrivate
                name.isHosted = name.isHosted || manifest.isHosted
                name.isPrefetched = name.isPrefetched && manifest.use.time == nil
                links[link] = name
            }
        }
        links.values.forEach(body)
    }

    private func forEachModuleName(_ body: (Name) -> Void) {
        for (version, held) in contents.modules {
            let isPrivate = held.contains { $0.value.use.isPrivate }
            let files: [(String, KeyPath<Holding.Module, Bool>)] = [
                ("zip", \.hasZip), ("mod", \.hasGoMod), ("info", \.hasInfo),
            ]
            for (position, (kind, isHeld)) in files.enumerated() {
                let having = held.filter { $0.value[keyPath: isHeld] && $0.value.authority != .unverified }
                var name = Name(
                    content: PartKey(name: "go/\(version).\(kind)"),
                    size: having.lazy.compactMap { $0.value.sizes.dropFirst(position).first }.first,
                    holders: having.map(\.node), isPrivate: isPrivate,
                    isHosted: having.contains { $0.value.authority == .hosted },
                    isPrefetched: having.allSatisfy { $0.value.hasZip && $0.value.use.time == nil })
                if kind != "info", !having.contains(where: { $0.value.authority == .checksumDatabase }) {
                    name.acceptance = acceptance(
                        by: having.map { ($0.node, $0.value.authority) }, isPrivate: isPrivate)
                }
                body(name)
            }
        }
        for (key, held) in contents.records { body(Name(content: key, size: 0, holders: held.map(\.node))) }
        for (key, held) in contents.tileWidths {
            let width = held.map(\.value).max() ?? 0
            body(Name(content: key, size: Int64(width * TreeHash.byteCount), holders: held.map(\.node)))
        }
    }
}

internal import GoModule

extension OfflineRule {
    func finding(ofModule name: String, needsZip: Bool) -> Finding {
        guard let held = contents.modules[name] else { return absence() }
        let isPrivate = held.contains { $0.value.use.isPrivate }
        var redundancy = Redundancy.safe
        for isZip in needsZip ? [true, false] : [false] {
            let holders = held.filter { isZip ? $0.value.hasZip : $0.value.hasGoMod }
            guard !holders.isEmpty else {
                return .lacking(
                    "lacks its \(isZip ? "zip" : "go.mod")", isBegun: needsZip && !isZip,
                    missing: [PartKey(name: "go/\(name).\(isZip ? "zip" : "mod")")])
            }
            let recorded = holders.filter { $0.value.authority == .checksumDatabase }.map(\.node)
            let file: Redundancy
            if recorded.isEmpty {
                file = acceptance(by: holders.map { ($0.node, $0.value.authority) }, isPrivate: isPrivate)
            } else {
                file = Redundancy(holders: recorded).and(proof(of: name))
            }
            guard file.isPresent else {
                let isUnproven = !recorded.isEmpty || holders.allSatisfy { $0.value.authority == .unverified }
                return isUnproven
                    ? .lacking("lacks the checksum database's record or its proof", isBegun: true)
                    : distrust(of: "checksum", at: holders.map(\.node))
            }
            redundancy = redundancy.and(file)
        }
        // A node that has another file of the version generates the `.info`.
        let isGenerated = members.indices.allSatisfy { node in held.contains { $0.node == node } }
        if needsZip, !isGenerated, !held.contains(where: { $0.value.authority == .hosted }) {
            redundancy = redundancy.and(Redundancy(holders: held.filter(\.value.hasInfo).map(\.node)))
        }
        return redundancy.isPresent
            ? Finding(redundancy: redundancy) : .lacking("lacks its .info", isBegun: true)
    }

    private func proof(of module: String) -> Redundancy {
        (contents.records[PartKey(name: module)] ?? []).reduce(.missing) {
            $0.or(Redundancy(holders: [$1.node]).and(proofs.tiles(proving: $1.value)))
        }
    }
}

/// Where the tiles are that prove the zone's checksum records. The records of one tile share their proof.
struct ProofTable: Sendable {
    private struct Key: Hashable {
        /// The number of hashes in a full tile.
        static let tileWidth: Int64 = 256

        let database: String
        let treeSize: Int64
        let tile: Int64

        init(_ record: Holding.Record) {
            database = record.database
            treeSize = record.treeSize
            tile = record.number / Self.tileWidth
        }
    }

    private var proofs: [Key: Redundancy] = [:]

    init(_ contents: ZoneContents) {
        for record in contents.records.values.joined().map(\.value)
        where record.number < record.treeSize && proofs[Key(record)] == nil {
            let head = TreeHead(size: record.treeSize, hash: .empty)
            let tiles = SumDBCache.tiles(for: head, records: [record.number], olderSizes: [])
            proofs[Key(record)] = tiles.reduce(.safe) { proof, tile in
                let key = PartKey(name: "sumdb/\(record.database)/\(TileStore.Location(tile).path)")
                let holders = (contents.tileWidths[key] ?? []).filter { $0.value >= tile.width }
                return proof.and(Redundancy(holders: holders.map(\.node)))
            }
        }
    }

    func tiles(proving record: Holding.Record) -> Redundancy { proofs[Key(record)] ?? .missing }
}

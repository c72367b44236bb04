internal import OCI
internal import Support

/// The holdings of several nodes, joined into images and modules. A node is identified by a number that the caller
/// chooses, and all times are on one clock.
package struct ZoneContents: Sendable {
    /// A holding and the node that has it.
    struct Held<Value: Sendable>: Sendable {
        let node: Int
        var value: Value
    }

    /// The milliseconds after a tag has moved in which running pulls, and the move itself, still read its last build.
    private static let moveGrace: Int64 = 60_000

    private(set) var tags: [ContentUnit: [Held<Holding.Tag>]] = [:]
    private(set) var manifests: [PartKey: Holding.Manifest] = [:]
    /// The nodes that have each manifest and blob.
    private(set) var holders: [PartKey: [Int]] = [:]
    /// The number of manifests that list each layer.
    private(set) var layerUsers: [PartKey: Int] = [:]
    private(set) var modules: [String: [Held<Holding.Module>]] = [:]
    private(set) var records: [PartKey: [Held<Holding.Record>]] = [:]
    private(set) var tileWidths: [PartKey: [Held<Int>]] = [:]
    /// The manifests that a tag points at or an index lists.
    private var referenced: Set<PartKey> = []
    /// When a tag of each repository last got a new target.
    private var lastTagged: [String: Int64] = [:]

    package init() {}

    /// - Parameter clockOffset: the milliseconds to add to that node's times.
    package mutating func add(_ holding: Holding, of node: Int, clockOffset: Int64 = 0) {
        func shifted(_ use: Holding.Use) -> Holding.Use {
            Holding.Use(time: use.time.map { $0 + clockOffset }, isPrivate: use.isPrivate)
        }
        switch holding {
        case .blob(let key): addHolder(node, of: key)
        case .tag(var tag):
            tag.use = shifted(tag.use)
            tag.learned += clockOffset
            tag.checked += clockOffset
            referenced.insert(PartKey(tag.target, in: tag.repository))
            if let previous = tag.previous { referenced.insert(PartKey(previous, in: tag.repository)) }
            // The tags of signatures and attestations are not pulled for themselves.
            guard (try? OCI.Tag(tag.tag))?.subject == nil else { return }
            lastTagged[tag.repository] = max(lastTagged[tag.repository] ?? .min, tag.learned)
            tags[.tag(repository: tag.repository, tag.tag), default: []].append(Held(node: node, value: tag))
        case .manifest(var manifest):
            manifest.use = shifted(manifest.use)
            add(manifest, of: node)
        case .module(var module):
            module.use = shifted(module.use)
            modules[module.name, default: []].append(Held(node: node, value: module))
        case .record(let record): records[record.module, default: []].append(Held(node: node, value: record))
        case .tile(let key, let width): tileWidths[key, default: []].append(Held(node: node, value: width))
        }
    }

    private mutating func add(_ manifest: Holding.Manifest, of node: Int) {
        let key = PartKey(manifest.digest, in: manifest.repository)
        addHolder(node, of: key)
        guard var known = manifests[key] else {
            manifests[key] = manifest
            for entry in manifest.entries {
                referenced.insert(PartKey(entry.digest, in: manifest.repository))
            }
            for layer in Set(manifest.layers) { layerUsers[PartKey(publicBlob: layer), default: 0] += 1 }
            return
        }
        known.use.merge(manifest.use)
        known.platform = known.platform ?? manifest.platform
        known.wasTagged = known.wasTagged || manifest.wasTagged
        known.isHosted = known.isHosted || manifest.isHosted
        if known.sizes.isEmpty { known.sizes = manifest.sizes }
        manifests[key] = known
    }

    private mutating func addHolder(_ node: Int, of key: PartKey) {
        if holders[key]?.contains(node) != true { holders[key, default: []].append(node) }
    }

    /// The tags, the images that were pulled by digest, and the module versions whose zips were pulled, in no order.
    package var units: [ContentUnit] {
        let untagged = manifests.filter { !referenced.contains($0.key) && !$0.value.isAttachment }
        let zipped = modules.filter { $0.value.contains { $0.value.hasZip || $0.value.hasLostZip } }
        return Array(tags.keys) + untagged.values.map { .digest(repository: $0.repository, $0.digest) }
            + zipped.keys.map { .module($0) }
    }

    /// Returns the last use of a unit on any of the nodes.
    package func use(of unit: ContentUnit) -> Holding.Use {
        var use = Holding.Use(time: nil, isPrivate: false)
        switch unit {
        case .tag: for held in tags[unit] ?? [] { use.merge(held.value.use) }
        case .module(let name), .goMod(let name):
            for held in modules[name] ?? [] { use.merge(held.value.use) }
        case .digest(let repository, let digest):
            guard let manifest = manifests[PartKey(digest, in: repository)] else { break }
            use = manifest.use
            // Clients asked for the tag, which has moved on. Only a later request was one for this build.
            if manifest.wasTagged, let time = use.time, let moved = lastTagged[repository],
                time <= moved + Self.moveGrace
            {
                use.time = nil
            }
        }
        return use
    }
}

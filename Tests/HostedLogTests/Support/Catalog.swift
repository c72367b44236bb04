import HostedLog
import Support

/// A small, fixed set of names and contents, so that random operations often touch the same keys.
enum Catalog {
    struct Manifest {
        let digest: Digest
        let record: ManifestRecord
    }

    static let registries = ["one", "two"]
    static let repositories = ["one/app", "one/lib", "two/app"]
    static let tags = ["dev", "latest", "v1", "v2"]
    static let versions = ["corp.example/lib@v1.0.0", "corp.example/lib@v1.1.0"]
    static let layers = (0..<4).map { blob("layer \($0)") }
    static let fullScope = ReplicationScope(registries: registries, modules: ["corp.example"])

    /// Four images that share layers, two indexes that share a platform, a nested index, and a signature.
    static let manifests: [Manifest] = {
        var all: [Manifest] = []
        func add(layers chosen: [Int] = [], children: [Int] = [], subject: Int? = nil) {
            let own = blob("manifest \(all.count)")
            let record = ManifestRecord(
                size: own.size, mediaType: children.isEmpty ? "image" : "index",
                subject: subject.map { all[$0].digest }, blobs: chosen.map { layers[$0] },
                children: children.map { all[$0].digest })
            all.append(Manifest(digest: own.digest, record: record))
        }
        for chosen in [[0], [0, 1], [1, 2], [2]] { add(layers: chosen) }
        for children in [[0, 1], [1, 2], [4, 3]] { add(children: children) }
        add(layers: [3], subject: 0)
        return all
    }()

    static let modules = (0..<3).map { number in
        ModuleRecord(
            info: blob("info \(number)"), mod: blob("mod"), zip: blob("zip \(number)"), modSum: "h1:mod",
            sum: "h1:\(number)")
    }

    static let groups = repositories.map(HostedGroup.repository) + versions.map(HostedGroup.module)
    static let keys = groups.flatMap(keys(of:))

    static func keys(of group: HostedGroup) -> [HostedKey] {
        guard case .repository(let name) = group else { return [.module(group.description)] }
        return tags.map { .tag(repository: name, $0) }
            + manifests.map { .manifest(repository: name, $0.digest) }
            + layers.map { .blob(repository: name, $0.digest) }
    }

    static func isImmutable(_ tag: String) -> Bool { tag.utf8.first == UInt8(ascii: "v") }

    static func blob(_ name: String) -> HostedBlob {
        let digest = Digest(of: Array(name.utf8))
        return HostedBlob(digest, size: Int64(digest.shortID % 100_000))
    }
}

extension ReplicationScope {
    func contains(_ group: HostedGroup) -> Bool {
        group.registry.map { registry in registries.contains { $0 == registry } } ?? !modules.isEmpty
    }
}

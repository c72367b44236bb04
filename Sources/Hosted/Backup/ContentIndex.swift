import ChunkStore
import HostedLog
import RegistryCore
import Support

/// The names that users know in a `NodeContents`, and the blobs that they need.
package struct ContentIndex: Sendable {
    let state: LogState
    private let queue: [Reference]

    package init(_ contents: NodeContents) {
        (state, queue) = (contents.state, contents.local.queue.compactMap(\.reference))
    }

    /// The tags, the module versions, and the manifests that neither a tag nor an index leads to, sorted.
    package var names: [HostedKey] {
        state.records.map(\.key).filter { key in
            switch key {
            case .tag, .module: state.exists(key)
            case .blob, .protection: false
            case .manifest: state.exists(key) && !state.isReferenced(key)
            }
        }.map { (key: $0, text: $0.description) }.sorted { $0.text < $1.text }.map(\.key)
    }

    /// The names of the queued pushes, in order of arrival.
    package var queuedPushes: [String] { queue.compactMap { PendingPush($0)?.description } }

    /// Returns the digest of an image, or the checksum of a module version. Nil if the name does not exist.
    package func target(of key: HostedKey) -> String? {
        switch key {
        case .tag(let repository, let tag): state.target(ofTag: tag, in: repository)?.description
        case .manifest(_, let digest), .blob(_, let digest): state.exists(key) ? digest.description : nil
        case .module(let version): state.module(version)?.sum
        case .protection: nil
        }
    }

    /// The size of each blob that hosted content or a queued push needs.
    var blobs: [Digest: Int64] {
        var sizes: [Digest: Int64] = [:]
        for digest in state.uses.digests
        where state.uses.groups(of: digest).contains(where: {
            !state.isDeleted(blob: digest, in: $0.description)
        }) {
            sizes[digest] = state.uses.size(of: digest)
        }
        for reference in queue { sizes[reference.digest] = reference.size }
        return sizes
    }

    /// Returns each name that needs one of the blobs, with the first such blob.
    func names(needing digests: Set<Digest>) -> [(name: String, blob: Digest)] {
        guard !digests.isEmpty else { return [] }
        var found: [(name: String, blob: Digest)] = names.compactMap { key in
            state.blobs(of: key).first { digests.contains($0.digest) }.map { (key.description, $0.digest) }
        }
        for push in queue.compactMap({ PendingPush($0) }) {
            let needed = queue.first { reference in
                digests.contains(reference.digest)
                    && (reference.name == push.name
                        || reference.name == push.repository.pushName(of: reference.digest))
            }
            if let needed { found.append(("\(push.description) (queued push)", needed.digest)) }
        }
        return found
    }

    /// Returns what a name on the command line stands for: a repository, a tag, a manifest, a module or a version.
    func keys(named name: String) -> [HostedKey] {
        state.records.map(\.key).filter { key in
            switch key {
            case .blob, .protection: false
            case .module(let version): (version == name || version.hasPrefix(name + "@")) && state.exists(key)
            case .tag(let repository, _), .manifest(let repository, _):
                name.hasPrefix(repository) && (repository == name || key.description == name)
                    && state.exists(key)
            }
        }
    }

    /// Returns the records of `keys` with their manifests, platforms, referrers and signatures.
    func records(reachedFrom keys: [HostedKey]) -> [HostedRecord] {
        var attached: [HostedKey: [HostedKey]] = [:]
        for record in state.records where state.exists(record.key) {
            var subject = record.winner?.value.manifest?.subject
            // Without the referrers API, clients attach signatures by tags such as `sha256-<hex>.sig`.
            if case .tag(_, let tag) = record.key {
                subject = try? Digest(parsing: tag.prefix { $0 != "." }.replacing("-", with: ":"))
            }
            guard let subject else { continue }
            attached[.manifest(repository: record.key.group.description, subject), default: []].append(
                record.key)
        }
        var (pending, seen, records) = (keys, Set<HostedKey>(), [HostedRecord]())
        while let key = pending.popLast() {
            guard seen.insert(key).inserted, state.exists(key), let record = state.record(key) else {
                continue
            }
            records.append(record)
            let manifests = record.winner?.value.listedManifests ?? []
            pending +=
                manifests.map { .manifest(repository: key.group.description, $0) } + (attached[key] ?? [])
        }
        return records
    }
}

import ChunkStore
import GoModule
import HostedLog
import OCI
import RegistryCore
import Support

import struct FoundationEssentials.Date

/// The references that some hosted names should have in the store's index, from which requests are served.
struct Projection: Sendable {
    /// The changes that bring the index in line.
    struct Difference: Sendable {
        var references: [Reference] = []
        /// The names that must go, and those that `references` replace.
        var (removed, replaced) = (RemovalBatch(), RemovalBatch())
        /// Whether each blob that the names need is stored.
        var isStored: [Digest: Bool] = [:]
    }

    private enum Step: Sendable {
        case set(Reference)
        /// Sets a link to a blob unless the name exists.
        case link(Reference)
        case remove(ReferenceName)
        /// Removes a link. A manifest and a blob with the same digest share one name, so the kind must match.
        case unlink(Digest, from: Repository, isManifest: Bool)
    }

    private var steps: [Step] = []

    init(of keys: some Sequence<HostedKey>, in state: LogState, tables: HostedTables, now: Int64) {
        var repositories: [HostedGroup: Repository?] = [:]
        var linked: Set<HostedKey> = []
        for key in keys {
            let group = key.group
            if case .module = key {
                // Without its table, the module may have been withheld from the readers of a new identity.
                guard tables.modules(of: group) != nil || !state.exists(key) else { continue }
                add(module: key, state)
            } else if let repository = repositories[group] ?? group.repository {
                repositories[group] = repository
                // Without its table, the registry's name may now be that of a mirrored registry.
                guard tables.registry(of: group) != nil || !state.exists(key) else { continue }
                add(key, of: repository, state, linked: &linked, now: now)
            }
        }
    }

    private mutating func add(
        _ key: HostedKey, of repository: Repository, _ state: LogState, linked: inout Set<HostedKey>,
        now: Int64
    ) {
        let time = state.record(key)?.legacyTime ?? 0
        switch key {
        case .tag(let name, let text):
            guard let tag = try? Tag(text) else { return }
            let reference = repository.referenceName(of: tag)
            guard let digest = state.target(ofTag: text, in: name),
                let manifest = state.manifest(digest, in: name)
            else { return steps.append(.remove(reference)) }
            steps.append(.set(repository.reference(reference, to: digest, manifest, time: time)))
        case .manifest(let name, let digest):
            guard let manifest = state.manifest(digest, in: name) else {
                return steps.append(.unlink(digest, from: repository, isManifest: true))
            }
            let referrer = manifest.subject.map { repository.subjectName(of: digest, subject: $0) }
            for case let reference? in [repository.referenceName(of: digest), referrer] {
                steps.append(.set(repository.reference(reference, to: digest, manifest, time: time)))
            }
            for blob in manifest.blobs {
                add(.blob(repository: name, blob.digest), of: repository, state, linked: &linked, now: now)
            }
        case .blob(let name, let digest):
            guard linked.insert(key).inserted, state.manifest(digest, in: name) == nil else { return }
            if state.isDeleted(blob: digest, in: name) {
                steps.append(.unlink(digest, from: repository, isManifest: false))
            } else if state.exists(key), let size = state.uses.size(of: digest) {
                steps.append(.link(repository.link(to: HostedBlob(digest, size: size), time: max(now, time))))
            }
        case .module, .protection: break
        }
    }

    private mutating func add(module key: HostedKey, _ state: LogState) {
        guard let module = key.group.module else { return }
        let record = state.record(key) ?? HostedRecord(key)
        let time = Date(milliseconds: record.legacyTime)
        for kind in ModuleFile.Kind.allCases {
            guard let file = try? ModuleFile(module, kind) else { continue }
            guard let (blob, sum) = record.value?.module?.file(kind) else {
                steps.append(.remove(file.name))
                continue
            }
            steps.append(
                .set(
                    Reference(
                        name: file.name, digest: blob.digest, size: blob.size, learned: time, checked: time,
                        origin: .imported, contentType: file.contentType,
                        verified: sum == nil ? .notApplicable : .pinnedAtFirstSight, access: .private, h1: sum
                    )))
        }
    }

    func difference(from view: StoreView) throws -> Difference {
        var difference = Difference()
        func drop(_ reference: Reference, in batch: inout RemovalBatch) {
            batch.names.insert(reference.name.text)
            batch.blobs.insert(reference.digest)
        }
        for step in steps {
            switch step {
            case .remove(let name):
                if let found = try view.reference(name) { drop(found, in: &difference.removed) }
            case .unlink(let digest, let repository, let isManifest):
                guard let found = try view.reference(repository.referenceName(of: digest)),
                    found.isOfManifest == isManifest
                else { continue }
                drop(found, in: &difference.removed)
                let referrers = "\(Repository.subjectsPrefix)\(repository)@"
                difference.removed.names.formUnion(
                    try view.names(of: digest).filter { $0.hasPrefix(referrers) })
            case .link(let link):
                let isLinked = try view.has(link.name.text)
                let isStored = try isLinked || view.size(of: link.digest) != nil
                difference.isStored[link.digest] = isStored
                if isStored, !isLinked { difference.references.append(link) }
            case .set(let wanted):
                let found = try view.reference(wanted.name)
                let isStored = try found?.digest == wanted.digest || view.size(of: wanted.digest) != nil
                difference.isStored[wanted.digest] = isStored
                if let found, found.digest != wanted.digest {
                    if isStored {
                        drop(found, in: &difference.replaced)
                    } else {
                        drop(found, in: &difference.removed)
                    }
                }
                let isCurrent =
                    found.map {
                        $0.digest == wanted.digest && $0.contentType == wanted.contentType
                            && $0.origin == wanted.origin
                            && (wanted.verified != .verified
                                || ($0.verified, $0.access) == (.verified, .private))
                            && $0.learned.milliseconds == wanted.learned.milliseconds
                    } ?? false
                if isStored, !isCurrent { difference.references.append(wanted) }
            }
        }
        return difference
    }
}

extension Repository {
    /// Returns a reference to a hosted manifest.
    /// - Parameter time: in milliseconds since 1970.
    func reference(_ name: ReferenceName, to digest: Digest, _ manifest: ManifestRecord, time: Int64)
        -> Reference
    {
        var reference = link(to: HostedBlob(digest, size: manifest.size), time: time)
        (reference.name, reference.contentType) = (name, manifest.mediaType)
        return reference
    }

    /// Returns the repository's link to a pushed blob.
    /// - Parameter time: in milliseconds since 1970.
    package func link(to blob: HostedBlob, time: Int64) -> Reference {
        let date = Date(milliseconds: time)
        return Reference(
            name: referenceName(of: blob.digest), digest: blob.digest, size: blob.size, learned: date,
            checked: date,
            origin: .upstream(registry.text), contentType: MediaType.octets, verified: .verified,
            access: .private)
    }
}

extension ModuleRecord {
    /// Returns one of the files, with its checksum if it has one.
    package func file(_ kind: ModuleFile.Kind) -> (blob: HostedBlob, sum: String?) {
        switch kind {
        case .info: (info, nil)
        case .mod: (mod, modSum)
        case .zip: (zip, sum)
        }
    }
}

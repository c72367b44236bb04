import ChunkStore
import HostedLog
import OCI
import PullThrough
import Routing
import Support

/// Pushes images whose bytes an import or a restore has already stored and reserved, in the order in which a client
/// would: platforms before their index, and referrers after their subject. Names that already have their value are
/// repaired and replicated, but not written again.
package struct StoredImagePush: Sendable {
    package struct Outcome: Sendable {
        /// The tags and untagged manifests that were pushed, without the platforms of indexes.
        package var pushed: [(name: String, digest: Digest)] = []
        /// The number of those that were already there.
        package var unchanged = 0
        /// The reason for each image that was not pushed.
        package var refused: [String] = []
        package var warnings: Set<String> = []
    }

    private let repository: Repository
    private let content: ReplicatedContent
    private var mediaTypes: [Digest: String] = [:]
    private var tags: [Digest: Set<String>] = [:]
    private var links: [Digest: (children: [Digest], subject: Digest?)] = [:]
    /// Whether each manifest that was tried has been pushed.
    private var results: [Digest: Bool] = [:]
    private var outcome = Outcome()
    private let pushTimes: [HostedKey: Int64]

    /// - Parameter pushTimes: when the names were originally pushed. Other names count as pushed now.
    package init(
        to repository: Repository, of content: ReplicatedContent, pushTimes: [HostedKey: Int64] = [:]
    ) {
        (self.repository, self.content, self.pushTimes) = (repository, content, pushTimes)
    }

    package mutating func add(manifest digest: Digest, mediaType: String) { mediaTypes[digest] = mediaType }

    /// The tag's manifest must be added too.
    package mutating func add(tag: String, of digest: Digest) { tags[digest, default: []].insert(tag) }

    /// Pushes everything that was added. A refusal affects only the images that need the refused manifest.
    /// - Throws: the store's errors.
    package mutating func run() async throws -> Outcome {
        let group = HostedGroup(repository)
        guard let registry = content.tables.registry(of: group) else {
            outcome.refused = [
                "\(repository): add a [[registry.hosted]] table named \(repository.registry) to the configuration"
            ]
            return outcome
        }
        await content.replicator.catchUp(on: group)
        for digest in mediaTypes.keys {
            guard let manifest = try await load(digest)?.manifest else { continue }
            links[digest] = (manifest.manifests.map(\.digest), manifest.subject?.digest)
        }
        let listed = Set(links.values.flatMap(\.children))
        let untagged = mediaTypes.keys.filter { tags[$0] == nil && !listed.contains($0) }
        dropImmutableTags(of: registry)
        // Retention also considers the order of arrival.
        var pending = (untagged + tags.keys).sorted { (pushTime(of: $0), $0) < (pushTime(of: $1), $1) }
        let present = Set(pending.flatMap { presentNames(of: $0) })
        while case let ready = pending.filter({ isReady($0) }), !ready.isEmpty {
            for digest in ready where try await push(digest, to: registry) {
                outcome.pushed += names(of: digest).map { ($0, digest) }
            }
            pending.removeAll { results[$0] != nil }
        }
        // The rest are referrers of refused images. Those with a tag are still wanted.
        for digest in pending where tags[digest] != nil {
            guard try await push(digest, to: registry) else { continue }
            outcome.pushed += names(of: digest).map { ($0, digest) }
        }
        outcome.unchanged = outcome.pushed.count { present.contains($0.name) }
        outcome.pushed.removeAll { present.contains($0.name) }
        return outcome
    }

    private func pushTime(of digest: Digest) -> Int64 {
        pushTimes[.manifest(repository: repository.description, digest)] ?? 0
    }

    private func presentNames(of digest: Digest) -> [String] {
        let key = HostedKey.manifest(repository: repository.description, digest)
        return content.hosted.read { state -> [String] in
            guard state.exists(key) else { return [] }
            let keys = tags[digest] == nil ? [key] : state.tagKeys(of: key)
            let wanted = Set(names(of: digest))
            return keys.map(\.description).filter { wanted.contains($0) }
        }
    }

    private func isReady(_ digest: Digest) -> Bool {
        guard let subject = links[digest]?.subject, mediaTypes[subject] != nil else { return true }
        return results[subject] == true
    }

    private func names(of digest: Digest) -> [String] {
        tags[digest]?.sorted().map { "\(repository):\($0)" } ?? ["\(repository)@\(digest)"]
    }

    /// Refuses early what `push` would refuse, so that the platforms of such an image are not left behind.
    private mutating func dropImmutableTags(of registry: HostedRegistry) {
        let name = repository.description
        for (digest, wanted) in tags.sorted(by: { $0.key < $1.key }) {
            var kept = wanted
            for tag in wanted.sorted() where registry.isImmutable(tag: tag) {
                guard let target = content.hosted.read({ $0.target(ofTag: tag, in: name) }), target != digest
                else { continue }
                outcome.refused.append(
                    "\(HostingRefusal.immutable(.tag(repository: name, tag), target: target))")
                kept.remove(tag)
            }
            tags[digest] = kept.isEmpty ? nil : kept
        }
    }

    private func load(_ digest: Digest) async throws -> (bytes: [UInt8], manifest: Manifest)? {
        guard let object = try await content.store.object(digest), object.size <= Manifest.limit else {
            return nil
        }
        let bytes = try await object.wholeBytes(atMost: Manifest.limit)
        return (try? Manifest(parsing: bytes)).map { (bytes, $0) }
    }

    private mutating func push(_ digest: Digest, to registry: HostedRegistry) async throws -> Bool {
        if let known = results[digest] { return known }
        try Task.checkCancellation()
        var reason: String?
        for child in links[digest]?.children ?? [] where mediaTypes[child] != nil && reason == nil {
            if try await !push(child, to: registry) { reason = "its manifest \(child) was refused" }
        }
        if reason == nil {
            do { reason = try await send(digest, to: registry) } catch let error as HostingRefusal {
                reason = "\(error)"
            } catch let error as ReplicationError {
                reason = "\(error)"
            }
        }
        if let reason { outcome.refused += names(of: digest).map { "\($0): \(reason)" } }
        results[digest] = reason == nil
        return reason == nil
    }

    /// - Returns: the reason if the manifest is unusable.
    private mutating func send(_ digest: Digest, to registry: HostedRegistry) async throws -> String? {
        guard let (bytes, manifest) = try await load(digest), let mediaType = mediaTypes[digest] else {
            return "the manifest \(digest) is missing or invalid"
        }
        let (content, repository) = (content, repository)
        var blobs: [HostedBlob] = []
        for part in manifest.possibleBlobs where mediaTypes[part] == nil {
            if let holding = try await content.store.holding(part) {
                blobs.append(HostedBlob(part, size: holding.size))
            }
        }
        let (uncounted, uploaded) = content.hosted.read { state in
            let new = blobs.filter { !state.uploads.contains($0.digest, in: repository.description) }
            return (
                new.filter { !state.uses.contains($0.digest, inRegistry: registry.host.text) },
                Set(new.map(\.digest))
            )
        }
        if registry.quota > 0, !uncounted.isEmpty {
            let used = content.hosted.usedBytes(of: registry.host)
            guard uncounted.reduce(0, { $0 + $1.size }) <= registry.quota - used else {
                throw HostingRefusal.quota(registry: registry.host, used: used, limit: registry.quota)
            }
        }
        func releaseUploads() async {
            await content.hosted.releaseUploads {
                $0.repository == repository.description && uploaded.contains($0.blob.digest)
            }
        }
        do {
            for blob in blobs {
                try await content.addBlob(blob.digest, to: repository) {
                    let link = repository.link(to: blob, time: content.hosted.clock.milliseconds())
                    if try await content.store.reference(link.name) == nil {
                        try await content.store.setReference(link)
                    }
                    return blob.size
                }
            }
            var push = ManifestPush(
                to: repository, bytes: bytes, digest: digest, content: manifest, mediaType: mediaType,
                tags: (tags[digest] ?? []).sorted().compactMap { try? Tag($0) })
            push.copiedTimes = pushTimes
            if let warning = try await content.push(push, to: registry, by: nil).warning {
                outcome.warnings.insert(warning)
            }
        } catch {
            await releaseUploads()
            throw error
        }
        // An unchanged manifest gets no new record, which would end the uploads and restore its references.
        await releaseUploads()
        await content.hosted.refresh([digest])
        return nil
    }
}

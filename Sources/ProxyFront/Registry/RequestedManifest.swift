import Access
import Bandwidth
import ChunkStore
import HTTPFront
import OCI
import OCIClient
import PullThrough
import RegistryCore
import Routing
import Support
import Upstream

/// A client's request for a manifest, by digest or by a mutable tag.
struct RequestedManifest: RegistryResource {
    let reference: ManifestReference
    /// The last known digest of the tag.
    var known: Digest?
    let admitted: AdmittedRequest
    let manifests: ManifestFetch
    let manifestStore: ManifestStore
    let linker: BlobLinker
    let regressions: TagRegressionCheck
    /// Fulfilled if peers resolve the tag to a manifest that this client may not read.
    let withheld = OneShot<Void>()
    /// Whether a rollout decides the tag.
    var isRolledOut = false

    private var repository: Repository { admitted.repository }
    private var tagsInUse: TagsInUse { manifests.coordinator.store.tagsInUse }
    var previous: PreviousTagTargets {
        PreviousTagTargets(manifestStore: manifestStore, availability: availability)
    }

    var name: ReferenceName { repository.referenceName(of: reference) }
    var access: RepositoryAccess { manifests.access }
    var source: any RegistrySource { manifests.source }
    var incident: DockerHubIncident { manifests.incident }

    /// Probes the tag or, if it no longer exists, its last digest. Credentials that grant access to either
    /// are valid.
    var probe: RepositoryAccess.Probe {
        let now = manifests.probe(reference, of: repository)
        guard let known else { return now }
        let before = manifests.probe(.digest(known), of: repository)
        return { requester async throws(UpstreamFailure) in
            do throws(UpstreamFailure) { try await now(requester) } catch {
                guard error.isNotFound else { throw error }
                try await before(requester)
            }
        }
    }

    func lifetime(of cached: Reference) -> NamePlan.Lifetime {
        guard cached.isOfManifest else { return .limited(freshFor: .zero) }
        return switch reference {
        case .digest: .unlimited()
        case .tag(let tag): .limited(freshFor: admitted.freshFor(tag))
        }
    }

    /// Signature tags are exempt, because clients look them up for every image and they rarely exist.
    var revalidation: NamePlan.Revalidation {
        guard case .tag(let tag) = reference, !tag.isOfDigest, admitted.freshFor(tag) == .zero else {
            return .whenExpired
        }
        return .everyRequest
    }

    var takesStatementsWhenSlow: Bool {
        guard case .tag(let tag) = reference else { return false }
        return !tag.isOfDigest
    }

    // MARK: upstream

    func fetch(
        as requester: UpstreamIdentity, over cached: NamedContent?
    ) async throws(FetchFailure) -> NamedContent {
        var hasMoved = false
        do throws(FetchFailure) {
            let content = try await fetch(as: requester, over: cached, hasMoved: &hasMoved)
            manifests.failures.forget(part, in: repository)
            return content
        } catch {
            note(error, hasMoved: hasMoved)
            throw error
        }
    }

    /// - Parameter hasMoved: set once the registry has resolved the tag to a manifest that the zone lacks.
    private func fetch(
        as requester: UpstreamIdentity, over cached: NamedContent?, hasMoved: inout Bool
    ) async throws(FetchFailure) -> NamedContent {
        switch reference {
        case .digest(let digest):
            let given = await manifests.fromPeers(digest, of: repository) {
                await access.takesPrivate(requester, admitted, probe: probe)
            }
            if let given { return content(given, from: .peer) }
            return content(try await manifests.get(reference, of: repository, as: requester), from: .upstream)
        case .tag(let tag):
            guard let cached, cached.reference.isOfManifest else {
                // The tag may have been cached before and then removed.
                await previous.forget(tag)
                return try await resolve(tag, as: requester, hasMoved: &hasMoved)
            }
            let content = try await revalidate(tag, cached, as: requester, hasMoved: &hasMoved)
            await previous.note(tag, from: cached.reference, to: content.reference.digest)
            return content
        }
    }

    /// Resolves an uncached tag. In a cluster, a HEAD request, which is not rate-limited, resolves the tag,
    /// and peers supply the manifest. Signature tags also use HEAD, because clients look them up for every
    /// image and they rarely exist.
    private func resolve(
        _ tag: Tag, as requester: UpstreamIdentity, hasMoved: inout Bool
    ) async throws(FetchFailure) -> NamedContent {
        if manifests.coordinator.peers != nil || tag.isOfDigest {
            do throws(FetchFailure) {
                let metadata = try await manifests.head(tag, of: repository, as: requester)
                if let given = await fromPeers(tag, metadata) { return given }
                hasMoved = metadata.digest != nil
            } catch {
                // For other errors, continue with a GET, whose response is more informative.
                if case .upstream(let failure) = error, failure.isOutage { throw error }
                if tag.isOfDigest, error.isNotFound { throw error }
            }
        }
        return try await get(reference, as: requester, tag: tag)
    }

    /// Revalidates a cached tag. Sends a GET only if the new digest is not cached.
    private func revalidate(
        _ tag: Tag, _ cached: NamedContent, as requester: UpstreamIdentity, hasMoved: inout Bool
    ) async throws(FetchFailure) -> NamedContent {
        // The pool's failure names the cause, which decides whether a current lookup was refused.
        guard !isUnreachable || CurrentLookup.isActive else {
            throw .upstream(
                .unreachable(
                    upstream: upstream, reason: "requests to this registry are paused after recent failures"))
        }
        let metadata: ManifestMetadata
        do throws(FetchFailure) {
            metadata = try await manifests.head(tag, of: repository, as: requester)
        } catch {
            // A response without a body does not identify its sender, and some servers do not support HEAD.
            guard case .upstream(.refused(let said)) = error, [400, 404, 405, 410, 501].contains(said.status)
            else { throw error }
            try regressions.check(cached.reference, against: said.tagTime, from: said.upstream)
            return try await get(reference, as: requester, tag: tag)
        }
        guard let digest = metadata.digest else { return try await get(reference, as: requester, tag: tag) }
        if digest == cached.reference.digest {
            return await confirmed(cached.reference, cached.object, metadata)
        }
        try regressions.check(cached.reference, against: metadata.tagTime, from: metadata.origin)
        if let link = await manifestStore.manifest(repository.referenceName(of: digest)) {
            return await confirmed(tagged(link.reference), link.object, metadata)
        }
        if let given = await fromPeers(tag, metadata) { return given }
        hasMoved = true
        do throws(FetchFailure) {
            var manifest = try await manifests.get(.digest(digest), of: repository, as: requester)
            manifest.tagTime = metadata.tagTime
            return content(manifest, from: .upstream, taggedBy: manifest.origin)
        } catch {
            guard error.isNotFound else { throw error }
            // A lagging replica is no evidence that the tag is gone.
            let reason =
                "the registry resolves \(repository):\(tag) to \(digest), but does not have that manifest"
            throw .upstream(.unusable(upstream: metadata.origin, reason: reason))
        }
    }

    private func get(
        _ reference: ManifestReference, as requester: UpstreamIdentity, tag: Tag
    ) async throws(FetchFailure) -> NamedContent {
        let manifest = try await manifests.get(reference, of: repository, as: requester)
        return content(manifest, from: .upstream, taggedBy: manifest.origin)
    }

    private func fromPeers(_ tag: Tag, _ metadata: ManifestMetadata) async -> NamedContent? {
        guard let digest = metadata.digest else { return nil }
        return await manifests.fromPeers(digest, of: repository, metadata: metadata)
            .map { content($0, from: .peer, taggedBy: .upstream(metadata.origin)) }
    }

    // MARK: in the store

    private func content(
        _ manifest: VerifiedManifest, from source: Response.Source, taggedBy origin: Origin? = nil
    ) -> NamedContent {
        var references = manifestStore.references(to: manifest, in: repository)
        if let origin {
            var tag = tagged(references[0])
            tag.origin = origin
            tag.tagTime = manifest.tagTime
            references.append(tag)
        }
        return NamedContent(
            manifest.bytes, as: references[0], others: Array(references.dropFirst()), from: source)
    }

    /// Returns the tag's reference to the target of a link.
    private func tagged(_ link: Reference) -> Reference {
        var tag = link
        tag.name = name
        tag.verified = .notApplicable
        tag.learned = manifests.coordinator.clock.now
        return tag
    }

    /// Returns the content that the upstream just confirmed, with its current visibility.
    private func confirmed(
        _ tag: Reference, _ object: StoredObject, _ metadata: ManifestMetadata
    ) async -> NamedContent {
        var content = NamedContent(tag, object)
        // The upstream is now the origin of the tag, whatever its previous source.
        content.reference.origin = .upstream(metadata.origin)
        content.reference.tagTime = metadata.tagTime
        content.reference.checked = manifests.coordinator.clock.now
        let given = access.learn(metadata.access, of: repository)
        if given == .public, tag.access == .private,
            var link = await manifestStore.manifest(repository.referenceName(of: tag.digest))?.reference
        {
            // Clients request the manifest by digest next.
            link.access = .public
            content.others = [link]
        }
        // The use of credentials does not imply that the repository requires them.
        if given == .public {
            content.reference.access = .public
        } else if access.isClosed(repository), await !refusesEverybody(whileCached: tag) {
            content.reference.access = .private
        }
        return content
    }

    func stored(_ content: NamedContent, as requester: UpstreamIdentity?) {
        if requester != nil { tagsInUse.record(name.text, isDeleted: false) }
        if case .client(let credential) = requester, case .tag = reference,
            content.reference.access == .private
        {
            access.accepted(credential, admitted)
        }
        // A prefetch requests every part itself, and a rollout gets their confirmations in one pack.
        guard let requester, content.source != .local, !Flow.isPrefetch else { return }
        RequestChain.detached { await linker.linkParts(of: content, for: admitted, as: requester) }
    }

    func gone(_ cached: NamedContent, for requester: UpstreamIdentity) async -> String? {
        // Some registries respond "not found" to clients that have lost access. Keep the tag for other
        // clients then.
        if case .client = requester, cached.reference.access == .private {
            let probe = manifests.probe(.digest(cached.reference.digest), of: repository)
            do throws(UpstreamFailure) { try await probe(requester) } catch { return nil }
        }
        guard tagsInUse.contains(name.text) else {
            await manifestStore.forget(name)
            return nil
        }
        tagsInUse.record(name.text, isDeleted: true)
        return "the tag no longer exists upstream, and is kept because it is in use"
    }

    /// Clients that look for signatures fail on an image unless they are told that it has none. In a cluster, a
    /// deleted tag must not return from a neighbor that has missed the deletion.
    var keepsRefusals: Bool {
        guard case .tag(let tag) = reference else { return false }
        return tag.isOfDigest || manifests.coordinator.peers != nil
    }

    /// Returns an earlier build to serve in place of `current`, if the client cannot pull that.
    func image(of source: NamePlan.EarlierBuild, replacing current: Reference, of tag: Tag) async
        -> NamedContent?
    {
        switch source {
        case .previous: return await previous.substitute(for: current, of: tag)?.image
        case .ofNeighbor:
            guard manifests.coordinator.peers != nil else { return nil }
            let platforms = await availability.platforms(of: current.digest)
            guard !availability.suffices(platforms),
                let other = await manifests.coordinator.usableContent(of: self, otherThan: current.digest)
            else { return nil }
            // Gossip may not have announced the parts that the neighbor has just confirmed.
            if platforms.isEmpty { return other }
            return await availability.prefers(other.reference.digest, to: platforms) ? other : nil
        }
    }

    /// Waits briefly until gossip has announced the parts of a peer's import. Otherwise a pull right after the import
    /// would request them from the upstream, which does not have them.
    func waitForParts(of imported: NamedContent) async {
        let clock = manifests.coordinator.monotonicClock
        let deadline = clock.now + .seconds(3)
        while await !availability.isPullable(imported.reference.digest), clock.now < deadline,
            !Task.isCancelled
        {
            try? await clock.sleep(for: .milliseconds(100))
        }
    }

    // MARK: statements of peers

    var isMutable: Bool { if case .tag = reference { true } else { false } }
    var isImportable: Bool { isMutable }
    var statedLimit: Int64? { isMutable ? Manifest.limit : nil }

    private var availability: ImageAvailability {
        ImageAvailability(
            coordinator: manifests.coordinator, repository: repository,
            needsAttestations: !admitted.request.skipsAttestations)
    }

    func link(to digest: Digest) -> ReferenceName { repository.referenceName(of: digest) }

    func isUsable(_ digest: Digest, statedBy peer: PeerName, insteadOf own: Digest?) async -> Bool {
        await availability.isPullable(digest, statedBy: peer, wherever: own)
    }

    func content(of statement: Reference, _ file: PeerFile) async -> NamedContent? {
        let manifest = manifests.proven(file, statement.digest, of: repository)
        var found = content(manifest, from: .peer)
        if statement.access == .private { found.reference.access = .private }
        let probe = manifests.probe(.digest(statement.digest), of: repository)
        guard await access.mayHave(found.reference, admitted, probe: probe) else {
            withheld.fulfil(())
            return nil
        }
        found.others.append(found.reference)
        found.reference = tagged(found.reference)
        return found
    }
}

extension AdmittedRequest {
    /// Returns how long a tag is served to this caller without revalidation. By default, a pull always revalidates.
    /// Signature tags and the node's own periodic lookups do not, because nobody has just pushed what they look for.
    func freshFor(_ tag: Tag) -> Duration {
        if let configured = upstream.freshFor(repository, tag) { return configured }
        let isPull = !tag.isOfDigest && admission.user != Admission.command.user
        return isPull ? .zero : RegistryUpstream.standardFreshFor
    }
}

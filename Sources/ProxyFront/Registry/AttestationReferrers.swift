import ChunkStore
import HTTPFront
import OCI
import PullThrough
import RegistryCore
import Support
import Upstream

/// Serves the tag `sha256-<hex>` of a stored BuildKit attestation (docs/reference/registries.md#referrers-of-attestations).
///
/// docker 29 requests this tag during every pull. The pull fails on any error but 404, and if docker cannot fetch a
/// signature that the response lists.
struct AttestationReferrers: Sendable {
    private enum Listing: Sendable {
        case current([Descriptor], Visibility)
        case unavailable
        /// The client may not list the referrers, but may be allowed to read the tag.
        case refused
    }

    /// How long a pull waits for the upstream's list.
    private static let timeout = Duration.seconds(2)

    let lookup: ImageLookup
    let manifestStore: ManifestStore

    /// Returns nil if the request is to be served like that for any other tag.
    func response(to admitted: AdmittedRequest) async throws(RegistryError) -> Response? {
        let repository = admitted.repository
        guard admitted.request.method == .get, case .manifest(.tag(let tag)) = admitted.asked.endpoint,
            let subject = tag.subject, !Tag.companions(of: subject).contains(tag),
            await manifestStore.isAttestation(subject, in: repository),
            await manifestStore.manifest(repository.referenceName(of: tag)) == nil
        else { return nil }
        let name = admitted.target.subject
        switch await listing(of: subject, admitted) {
        case .refused: return nil
        case .current(let entries, let access):
            guard !entries.isEmpty else {
                throw RegistryError(.notFound, .manifestUnknown, "\(name) was not found")
            }
            // A registry without the referrers API has this tag itself.
            if let own = try? await lookup.manifest(.tag(tag), admitted) {
                return await lookup.manifests.serve(own.content, admitted, stale: own.stale)
            }
            return admitted.given(RegistryResponses.referrers(entries, headers: [:]), as: access)
        case .unavailable:
            let entries = await completeReferrers(of: subject, admitted)
            guard !entries.isEmpty else {
                // `Retry-After` tells a child node that the 404 is not authoritative.
                throw RegistryError(
                    .notFound, .manifestUnknown, "\(name) is not cached, and the upstream is not responding",
                    headers: ["Retry-After": "5"], kind: .unavailable)
            }
            return admitted.given(RegistryResponses.referrers(entries, headers: [:]), as: .private)
        }
    }

    /// A list that arrives after the timeout is cached for the next pull.
    private func listing(of subject: Digest, _ admitted: AdmittedRequest) async -> Listing {
        let result = OneShot<Listing>()
        RequestChain.detached {
            do throws(RegistryError) {
                let found = try await lookup.referrers(of: subject, admitted)
                result.fulfil(found.stale == nil ? .current(found.entries, found.access) : .unavailable)
            } catch {
                result.fulfil(error.kind == .unauthorized || error.kind == .denied ? .refused : .unavailable)
            }
        }
        let clock = manifestStore.coordinator.monotonicClock
        return (try? await result.value(until: clock.now + Self.timeout, clock: clock)) ?? .unavailable
    }

    /// Returns the referrers that are stored with all of their blobs.
    private func completeReferrers(of subject: Digest, _ admitted: AdmittedRequest) async -> [Descriptor] {
        let (store, repository) = (manifestStore.coordinator.store, admitted.repository)
        var complete: [Descriptor] = []
        for entry in await manifestStore.referrers(of: subject, in: repository, for: admitted.admission) {
            guard let manifest = try? await store.parsedManifest(entry.digest) else { continue }
            let names = manifest.children.map { repository.referenceName(of: $0.digest) }
            let isStored = try? await store.look { view in
                try names.allSatisfy { try view.reference($0) != nil }
            }
            if isStored == true { complete.append(entry) }
        }
        return complete
    }
}

extension ManifestStore {
    /// Returns whether the repository has this manifest stored, and all of its layers are in-toto statements.
    func isAttestation(_ digest: Digest, in repository: Repository) async -> Bool {
        let store = coordinator.store
        guard let link = try? await store.peekReference(repository.referenceName(of: digest)),
            link.isOfManifest, let layers = try? await store.parsedManifest(link.digest)?.layers
        else { return false }
        return !layers.isEmpty && layers.allSatisfy { $0.mediaType == "application/vnd.in-toto+json" }
    }
}

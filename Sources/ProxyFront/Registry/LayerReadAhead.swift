import ChunkStore
import HTTPFront
import OCI
import PullThrough
import RegistryCore
import Support
import Synchronization
import Upstream

/// Downloads the remaining small layers of an image that a client is pulling (docs/images.md).
///
/// Clients download only a few layers at a time, so each small one costs a round trip. A manifest does not tell which
/// layers a client lacks. But once it has requested two, it needs those above them as well, because it can reuse an
/// unpacked layer only on the same base.
final class LayerReadAhead: Sendable {
    private struct Client: Hashable {
        let address: String?
        let repository: Repository
    }

    private struct Pull {
        let manifest: StoredObject
        var missed: Set<Digest> = []
        var isReadAhead = false
    }

    private struct State {
        var pulls = ExpiringCache<Client, Pull>(limit: 64)
        /// The sizes of the layers that were read ahead, and 0 for those that a client has requested.
        var unused = ExpiringCache<Digest, Int64>(limit: 4096)
    }

    /// How long after its manifest a pull is followed.
    private static let pullLifetime = Duration.seconds(60)
    /// How long a layer counts as used if a client requests it.
    private static let layerLifetime = Duration.seconds(3600)
    /// The time for a larger layer depends on bandwidth, not on round trips.
    private static let layerSizeLimit: Int64 = 4 << 20
    /// Limits the bytes that an aborted pull wastes.
    private static let pullSizeLimit: Int64 = 32 << 20
    private static let downloadLimit = 24
    private static let imageTypes = [
        "application/vnd.oci.image.config.v1+json", "application/vnd.docker.container.image.v1+json",
    ]

    private let lookup: ImageLookup
    private let coordinator: FetchCoordinator
    private let state = Mutex(State())

    init(lookup: ImageLookup, coordinator: FetchCoordinator) {
        (self.lookup, self.coordinator) = (lookup, coordinator)
    }

    /// Starts to follow a pull.
    func noteManifest(_ manifest: StoredObject, _ admitted: AdmittedRequest) {
        // A child node reads ahead for itself. A scope admits a client to one digest at a time.
        guard RequestChain.current.hops.isEmpty, admitted.upstream.hosted == nil,
            admitted.admission.scope == nil, manifest.size <= MemoryBudget.smallInputSize
        else { return }
        let client = Client(address: admitted.request.client, repository: admitted.repository)
        state.withLock {
            $0.pulls.set(Pull(manifest: manifest), for: client, until: .now + Self.pullLifetime)
        }
    }

    /// Counts a layer as used if it was read ahead.
    func noteHit(_ digest: Digest) {
        state.withLock { state in
            guard state.unused.count > 0, let size = state.unused.value(for: digest, now: .now) else {
                return
            }
            state.unused.remove(digest)
            coordinator.metrics.readAheadUsed.add(Int(size))
        }
    }

    /// Notes a request for a blob that is not in memory, and reads ahead if it shows which layers the client needs.
    func noteMiss(_ digest: Digest, _ admitted: AdmittedRequest) {
        guard admitted.request.method == .get else { return }
        noteHit(digest)
        let (client, now) = (
            Client(address: admitted.request.client, repository: admitted.repository), ContinuousClock.now
        )
        let pull: Pull? = state.withLock { state in
            state.unused.set(0, for: digest, until: now + Self.pullLifetime)
            guard var pull = state.pulls.value(for: client, now: now), !pull.isReadAhead else { return nil }
            // A client that requests ranges reads only parts of the image.
            guard admitted.request.headers["Range"] == nil, pull.missed.count < Self.downloadLimit else {
                state.pulls.remove(client)
                return nil
            }
            pull.missed.insert(digest)
            state.pulls.set(pull, for: client, until: now + Self.pullLifetime)
            return pull
        }
        guard let pull, pull.missed.count >= 2, coordinator.store.refusal == nil else { return }
        RequestChain.detached { await self.readAhead(pull, for: client, admitted) }
    }

    private func readAhead(_ pull: Pull, for client: Client, _ admitted: AdmittedRequest) async {
        guard let manifest = try? await pull.manifest.parsedManifest(),
            Self.imageTypes.contains(manifest.config?.mediaType ?? "")
        else { return }
        let missed = manifest.layers.indices.filter { pull.missed.contains(manifest.layers[$0].digest) }
        guard missed.count >= 2, let highest = missed.last, begin(for: client) else { return }
        var (layers, budget): ([Descriptor], Int64) = ([], Self.pullSizeLimit)
        for layer in manifest.layers[(highest + 1)...]
        where layer.size > 0 && layer.size <= min(budget, Self.layerSizeLimit) && layer.urls.isEmpty {
            layers.append(layer)
            budget -= layer.size
        }
        // These are not prefetches, which would wait for the very client that is about to request them.
        _ = try? await layers.concurrentMap(atOnce: Self.downloadLimit) { try await self.fetch($0, admitted) }
    }

    /// Returns false if another request has already started the read-ahead of the client's pull.
    private func begin(for client: Client) -> Bool {
        state.withLock { state in
            guard var pull = state.pulls.value(for: client, now: .now), !pull.isReadAhead else {
                return false
            }
            pull.isReadAhead = true
            state.pulls.set(pull, for: client, until: .now + Self.pullLifetime)
            return true
        }
    }

    /// Fetches a layer with the rights of the client.
    private func fetch(_ layer: Descriptor, _ admitted: AdmittedRequest) async throws {
        let (digest, repository) = (layer.digest, admitted.repository)
        let name = repository.referenceName(of: digest)
        guard state.withLock({ $0.unused.value(for: digest, now: .now) }) == nil,
            try await coordinator.store.peekReference(name) == nil
        else { return }
        let target = RegistryTarget(
            RegistryRequest(.blob(digest), in: repository), repository, admitted.upstream)
        let request = AdmittedRequest(
            request: admitted.request, target: target, admission: admitted.admission)
        guard case .body(let opened) = try await lookup.blob(digest, request),
            case .streaming(_, _, joined: false) = opened
        else { return }
        coordinator.metrics.readAhead.add(Int(layer.size))
        state.withLock { state in
            if state.unused.value(for: digest, now: .now) == nil {
                state.unused.set(layer.size, for: digest, until: .now + Self.layerLifetime)
            } else {
                coordinator.metrics.readAheadUsed.add(Int(layer.size))
            }
        }
        _ = try await OpenedContent(opened, as: name).complete()
    }
}

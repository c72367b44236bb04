import ChunkStore
import DeltaTransfer
import HTTPFront
import OCI
import PullThrough
import RegistryCore
import Routing
import Support
import Synchronization
import Upstream

/// Serves `_deltas/<digest>` to other nodes (docs/bandwidth.md).
///
/// Each layer is looked up with the client's own rights, so a delta reveals only what the client may pull,
/// and a missing layer is fetched as for any pull.
final class DeltaEndpoint: Sendable {
    private let sender: DeltaSender
    private let store: ChunkStore
    private let clock: any MonotonicClock
    private let lookup: ImageLookup
    /// Keep the downloads of layers running between two status requests.
    private let downloads = SingleFlight<Digest, Void>()
    /// The layers that were fetched, but not stored.
    private let unstored = Mutex(ExpiringCache<Digest, Void>(limit: 256))
    /// Since when each layer that is stored has been waiting for its base.
    private let baseWaits = Mutex(ExpiringCache<Digest, ContinuousClock.Instant>(limit: 256))

    init(sender: DeltaSender, coordinator: FetchCoordinator, lookup: ImageLookup) {
        self.sender = sender
        self.lookup = lookup
        store = coordinator.store
        clock = coordinator.monotonicClock
    }

    func answer(
        _ route: DeltaRoute, in repository: Repository, _ request: Request, for requester: DeltaRequester
    ) async -> Response {
        guard sender.isEnabled else { return RegistryError.unknownEndpoint.response }
        if route.asksForFormat { return Self.response(.array([route.format.rawValue]), .public) }
        if case .padding(let count) = route.action {
            return Self.response(.array(Array(repeating: 0, count: count)), .public)
        }
        var paths = [repository: route.path]
        var delta = DeltaRequest(
            target: LayerName(repository, route.target), bases: [], effort: route.effort, format: route.format
        )
        for (path, digest) in route.bases {
            guard let found = try? lookup.directory.resolve(path: path, namespace: route.namespace) else {
                continue
            }
            delta.bases.append(LayerName(found.repository, digest))
            paths[found.repository] = path
        }
        delta.poll = route.poll
        delta.held.acceptsNone = route.acceptsNone
        for (path, prefix, isRelated) in route.held {
            guard let found = try? lookup.directory.resolve(path: path, namespace: route.namespace) else {
                continue
            }
            delta.held.layers.append(.init(found.repository, prefix: prefix, isRelated: isRelated))
            paths[found.repository] = path
        }
        let open = {
            @Sendable [paths, lookup] (layer: LayerName) async throws(RegistryError) -> OpenedContent in
            let blob = RegistryRequest(
                .blob(layer.digest), path: layer.repository.flatMap { paths[$0] } ?? route.path,
                namespace: route.namespace)
            return try await lookup.open(blob, as: .client(request))
        }
        let hold = sender.hold(route.poll)
        while true {
            let (access, size, state): (Visibility, Int64, DeltaSender.Availability)
            do throws(RegistryError) {
                let target = try await open(delta.target)
                (access, size) = (target.access, target.pendingSize ?? 0)
                if size > 0, await !store.couldHold(size) {
                    return Self.response(.array(DeltaStatus.refused(.noSpace).encoded), access)
                }
                state = follow(route.target, target)
            } catch {
                return error.response
            }
            if route.action.isAboutChunks {
                if state == .fetching, route.action == .summary, sender.remaining(of: hold) > .zero,
                    !Task.isCancelled
                {
                    _ = try? await downloads.value(
                        for: route.target, within: sender.remaining(of: hold), clock: clock
                    ) {}
                    continue
                }
                return await sender.answer(aboutChunks: route.action, delta, for: requester, target: state)
                    .map { Self.response(.array($0), access) } ?? Self.missingPart
            }
            var pending = state == .fetching ? [route.target] : []
            var pause = StatusPoll.briefHold
            let resolution = await sender.resolve(delta, for: requester, target: state) { base, fetches in
                let isStored = (try? await store.access(of: base.digest)) != nil
                guard fetches || isStored else { return .unavailable }
                let isTimed = !isStored && state == .stored && route.effort == .normal
                let deadline = isTimed ? await baseDeadline(of: route.target, route.poll) : nil
                let rest = deadline.map { max(.milliseconds(100), $0 - clock.now) } ?? StatusPoll.briefHold
                let timeout = isStored ? .seconds(30) : min(rest, StatusPoll.briefHold)
                let found = await findBase(base.digest, besides: size, within: timeout) {
                    await StoreUse.unrecorded { try? await open(base) }
                }
                guard found == .fetching else { return found }
                if let deadline {
                    guard clock.now < deadline else { return .unavailable }
                    pause = min(pause, deadline - clock.now)
                }
                pending.append(base.digest)
                return found
            }
            switch (resolution, route.action) {
            case (.pending(.fetching), .status) where sender.remaining(of: hold) > .zero && !Task.isCancelled:
                for digest in pending {
                    // The wait for a base has a limit of its own, which the next lookup checks.
                    let timeout = min(sender.remaining(of: hold), pause)
                    _ = try? await downloads.value(for: digest, within: timeout, clock: clock) {}
                }
            case (.pending(let status), .status): return Self.response(.array(status.encoded), access)
            case (.ready(let readable), .status(let after)):
                let status = await sender.status(of: readable, after: after, hold: hold)
                return Self.response(.array(status.encoded), access)
            case (.ready(let readable), .bytes(let range)):
                guard let file = try? await sender.file(of: readable), range.upperBound <= file.size else {
                    fallthrough
                }
                return Self.response(.file(FileSlice(file: file.file, range: range)), access)
            default: return Self.missingPart
            }
        }
    }

    /// Looks up a base without waiting long for its upstream.
    /// - Parameter size: the bytes that the store must also have space for.
    private func findBase(
        _ digest: Digest, besides size: Int64, within timeout: Duration,
        open: @escaping @Sendable () async -> OpenedContent?
    )
        async -> DeltaSender.Availability
    {
        let result = OneShot<DeltaSender.Availability>()
        Task {
            guard let base = await open() else { return result.fulfil(.unavailable) }
            if let own = base.pendingSize, await !store.couldHold(min(own, 1 << 60) + min(size, 1 << 60)) {
                return result.fulfil(.unavailable)
            }
            return result.fulfil(follow(digest, base))
        }
        return (try? await result.value(until: clock.now + timeout, clock: clock)) ?? .fetching
    }

    /// A base is worth 30 s, and half of the time that the layer itself would take at 10 Mbit/s. If chunks can replace
    /// it, it is worth 1 s and its time at 100 Mbit/s. After that, its download continues for the sites that ask later.
    private func baseDeadline(of target: Digest, _ poll: StatusPoll) async -> ContinuousClock.Instant {
        let size = (try? await store.look { try $0.size(of: target) }) ?? 0
        let limit = Duration.seconds(30 + size / 2_500_000)
        let start = baseWaits.withLock { waits in
            if let start = waits.value(for: target, now: clock.now) { return start }
            waits.set(clock.now, for: target, until: clock.now + limit + .seconds(60))
            return clock.now
        }
        return start + (poll.prefersChunks ? .milliseconds(1000 + size / 12_500) : limit)
    }

    /// Keeps the download of a layer running until the layer is stored.
    private func follow(_ digest: Digest, _ layer: OpenedContent) -> DeltaSender.Availability {
        guard case .downloading = layer.body else { return .stored }
        guard unstored.withLock({ $0.value(for: digest, now: clock.now) == nil }) else { return .unavailable }
        // If the download is already being followed, releasing this subscription leaves the other one.
        downloads.start(digest) { [self] in
            if (try? await layer.complete())?.isStored == true { return }
            unstored.withLock { $0.set((), for: digest, until: clock.now + .seconds(30)) }
        }
        return .fetching
    }

    private static var missingPart: Response {
        RegistryError(
            .serviceUnavailable, .unavailable, "this part of the delta is not available; request its status"
        ).response
    }

    private static func response(_ body: Response.Body, _ access: Visibility) -> Response {
        var headers: Headers = ["Content-Type": MediaType.octets, "Cache-Control": "no-store"]
        headers.tell(access)
        return Response(status: .ok, headers: headers, body: body)
    }
}

import ChunkStore
import DeltaTransfer
import GoModule
import GoProxyCore
import HTTPFront
import PullThrough
import Support
import Synchronization

/// Serves the deltas of module zips to other nodes (Sources/Formats/delta-format.md).
final class ZipDeltaEndpoint: Sendable {
    /// Finds a zip with the client's own rights, or starts its download.
    typealias Lookup = @Sendable (ModuleFile) async throws(GoProxyError) -> OpenedContent

    /// How long a delta waits for the download of its base.
    private static let baseTimeout = Duration.seconds(30)
    /// The same, if the receiver can ask for chunks instead and has a waiting client.
    private static let briefBaseTimeout = Duration.seconds(1)

    private let sender: DeltaSender
    private let store: ChunkStore
    private let clock: any MonotonicClock
    /// Keep downloads running between two requests. Each yields whether its zip was stored.
    private let downloads = SingleFlight<ReferenceName, Bool>()
    private let baseWaits = Mutex(ExpiringCache<ReferenceName, ContinuousClock.Instant>(limit: 256))

    init(sender: DeltaSender, coordinator: FetchCoordinator) {
        self.sender = sender
        store = coordinator.store
        clock = coordinator.monotonicClock
    }

    func answer(
        _ route: ZipDeltaRoute, about zip: ModuleFile, for requester: DeltaRequester, _ open: @escaping Lookup
    ) async -> Response {
        let target: OpenedContent
        do { target = try await open(zip) } catch { return error.response }
        func response(_ body: Response.Body) -> Response {
            var headers: Headers = ["Content-Type": ZipDeltaRoute.contentType, "Cache-Control": "no-store"]
            headers.tell(target.access)
            return Response(status: .ok, headers: headers, body: body)
        }
        guard case .delta(let request, let action) = route else {
            return response(.array(await describe(zip, target, route, for: requester, open)))
        }
        if case .padding(let count) = action { return response(.array(Array(repeating: 0, count: count))) }
        let missingPart = Response.text(
            .serviceUnavailable, "this part of the delta is not available; request its status")
        if action.isAboutChunks {
            return await sender.answer(
                aboutChunks: action, request, for: requester, target: target.availability(of: request.target)
            ).map { response(.array($0)) } ?? missingPart
        }
        let resolution = await resolve(request, target.availability(of: request.target), for: requester, open)
        switch (resolution, action) {
        case (.pending(let status), .status): return response(.array(status.encoded))
        case (.ready(let delta), .status(let after)):
            return response(.array(await sender.status(of: delta, after: after).encoded))
        case (.ready(let delta), .bytes(let range)):
            guard let file = try? await sender.file(of: delta), range.upperBound <= file.size else {
                fallthrough
            }
            return response(.file(FileSlice(file: file.file, range: range)))
        default: return missingPart
        }
    }

    private func resolve(
        _ request: DeltaRequest, _ target: DeltaSender.Availability, for requester: DeltaRequester,
        _ open: @escaping Lookup
    ) async -> DeltaSender.Resolution {
        await sender.resolve(request, for: requester, target: target) { base, fetches in
            await StoreUse.unrecorded { await find(base, fetches: fetches, request.poll, open) }
        }
    }

    /// Returns the encoded description, and the status of the delta if the route asks for it.
    private func describe(
        _ zip: ModuleFile, _ content: OpenedContent, _ route: ZipDeltaRoute, for requester: DeltaRequester,
        _ open: @escaping Lookup
    ) async -> [UInt8] {
        let description = await describe(zip, content)
        guard case .describeWithStatus(var request) = route, case .stored(let digest, let size) = description,
            ZipDeltaRoute.sizesWithStatus.contains(size)
        else { return description.encoded }
        request.target = LayerName(zip, digest)
        switch await resolve(request, .stored, for: requester, open) {
        case .pending(let status): return description.encoded + status.encoded
        case .ready(let delta): return await description.encoded + sender.status(of: delta, after: 0).encoded
        }
    }

    /// Waits briefly for a zip that is being fetched. The client learns the digest when it asks again.
    private func describe(_ zip: ModuleFile, _ content: OpenedContent) async -> ZipDescription {
        guard sender.isEnabled else { return .unavailable }
        if case .complete(let object) = content.body { return .stored(object.digest, size: object.size) }
        guard await store.couldHold(content.pendingSize ?? 0) else { return .unavailable }
        return await follow(zip, { content }) == false ? .unavailable : .fetching
    }

    private func find(_ base: LayerName, fetches: Bool, _ poll: StatusPoll, _ open: @escaping Lookup) async
        -> DeltaSender.Availability
    {
        guard let zip = base.zip else { return .unavailable }
        if (try? await store.peekReference(zip.name)) == nil {
            guard fetches else { return .unavailable }
            let deadline =
                waitStart(for: zip) + (poll.prefersChunks ? Self.briefBaseTimeout : Self.baseTimeout)
            guard clock.now < deadline else { return .unavailable }
            let timeout = min(deadline - clock.now, StatusPoll.briefHold)
            guard let isStored = await follow(zip, within: timeout, { try? await open(zip) }) else {
                return clock.now < deadline ? .fetching : .unavailable
            }
            guard isStored else { return .unavailable }
        }
        return (try? await open(zip))?.availability(of: base) ?? .unavailable
    }

    private func waitStart(for base: ModuleFile) -> ContinuousClock.Instant {
        baseWaits.withLock { waits in
            if let start = waits.value(for: base.name, now: clock.now) { return start }
            waits.set(clock.now, for: base.name, until: clock.now + Self.baseTimeout * 3)
            return clock.now
        }
    }

    /// Returns whether the zip was stored, or nil if its download continues.
    private func follow(
        _ zip: ModuleFile, within timeout: Duration = StatusPoll.briefHold,
        _ open: @escaping @Sendable () async -> OpenedContent?
    ) async
        -> Bool?
    {
        try? await downloads.value(for: zip.name, within: timeout, clock: clock) {
            (try? await open()?.complete())?.isStored == true
        }
    }
}

extension OpenedContent {
    /// Two zips of one version can have the same files and different bytes.
    fileprivate func availability(of zip: LayerName) -> DeltaSender.Availability {
        if case .complete(let object) = body, object.digest == zip.digest { .stored } else { .unavailable }
    }
}

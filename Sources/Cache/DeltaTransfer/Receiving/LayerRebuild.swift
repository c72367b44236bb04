import FetchPlanning
import PullThrough
import Support

/// Supplies a download with the bytes that a `LayerFetch` rebuilds from one sender's delta or chunks.
actor LayerRebuild: DeltaSupply {
    enum Sender { case server, peers }

    /// The longest time after which a delta without new bytes learns how far the plain bytes have come.
    private static let readTimeout = Duration.seconds(1)

    private let fetch: LayerFetch
    private let sender: Sender
    private let size: Int64
    private let link: SenderLink
    /// When the client began to wait.
    private let start: ContinuousClock.Instant
    /// Measures the link while peers send plain bytes. `SourceMeter` measures a server's responses.
    private var meter: SenderLink.Stream?

    init(
        _ fetch: LayerFetch, from sender: Sender, size: Int64, over link: SenderLink,
        since start: ContinuousClock.Instant
    ) {
        self.fetch = fetch
        self.sender = sender
        self.size = size
        self.link = link
        self.start = start
    }

    func run(into sink: DownloadSink) async throws {
        await fetch.resume()
        while case let offset = sink.position, offset < size, fetch.isRebuilding {
            try Task.checkCancellation()
            guard let bytes = try await fetch.bytes(from: offset, within: Self.readTimeout) else { continue }
            try await sink.append(bytes, at: offset, isRebuilt: true)
        }
    }

    var status: DeltaProgress {
        get async {
            let (rebuilt, deltaBytes) = await fetch.progress
            let progress = Pacer.Progress(
                time: link.clock.seconds(since: start), offset: 0, rebuilt: rebuilt, deltaBytes: deltaBytes,
                linkRate: link.rate(since: start), layers: link.layers, isDoubtful: fetch.isDoubtful)
            return DeltaProgress(
                progress, isPaced: fetch.isPaced, roundTrip: link.roundTrip, slowRate: link.slowRate)
        }
    }

    func handle(_ command: DeltaCommand) async {
        if command == .abandon || command == .plainRuns(true) || command == .plainRuns(false) {
            await log(command)
        }
        switch command {
        case .request: await fetch.handle(.wantDelta)
        case .plainRuns(let runs): meter = runs && sender != .server ? meter ?? SenderLink.Stream(link) : nil
        case .receivedPlain(let count):
            meter?.record(Int(count))
            await fetch.handle(.receivedPlain(count: count, at: link.clock.now))
        case .continueAlone:
            meter = nil
            await fetch.handle(.interrupted)
        case .abandon: await stop(isComplete: false)
        }
    }

    private func log(_ command: DeltaCommand) async {
        let now = await status.progress
        fetch.context.logger.debug(
            "pacing \(fetch.name.digest): \(command) after \(Int(now.time * 1000)) ms",
            metadata: [
                "rebuilt": "\(now.rebuilt)", "delta_bytes": "\(now.deltaBytes)",
                "link_rate": "\((now.linkRate ?? 0).rounded())",
            ])
    }

    func close(_ ending: Reception.Ending, isComplete: Bool) async {
        meter = nil
        if isComplete { return await stop(isComplete: true) }
        guard sender != .server else { return }
        switch ending {
        case .outpaced, .leaseLost, .unwanted: await fetch.leavePeers(.outpaced)
        default: await fetch.leavePeers(.interrupted)
        }
    }

    private func stop(isComplete: Bool) async {
        meter = nil
        // A delta that has yielded the last byte only has to record its result.
        if sender == .server, fetch.reduction != nil { return }
        await fetch.stopRebuilding(isComplete: isComplete)
        if sender != .server { await fetch.leavePeers(.filled) }
    }
}

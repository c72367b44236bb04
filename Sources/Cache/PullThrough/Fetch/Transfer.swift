import ChunkStore
import FetchPlanning
import PeerExchange
import Support
import Upstream

/// Performs the effects of a download's plan, in their order. Work that takes time runs in a task, which reports its
/// outcome to the plan as an event. The driver itself decides nothing.
actor Transfer {
    let download: Download
    let sink: DownloadSink

    /// The peers and the response of the last offers.
    var peers: (any PeerBody)?
    var stream: StreamSupply?
    /// The supplies of the current offer.
    var plain: (any ByteSupply)?
    var delta: (any DeltaSupply)?
    var receivingSince: ContinuousClock.Instant
    /// The source that was unreachable in the last attempt to resume.
    var unreachable: (source: Int, failure: UpstreamFailure)?
    /// The peers that gossip has named as holders so far.
    var knownHolders: Set<SourceID> = []
    /// The neighbor to which this node has handed the body over; `.some(nil)` if the transfer has waited in vain.
    var taker: PeerName??

    private var supplies: [Reception.Supply: Task<Void, Never>] = [:]
    private var ranges: [Range<Int64>: Task<Void, Never>] = [:]
    private var trial: Task<Void, Never>?
    private var timer: Task<Void, Never>?
    /// The error behind `PullPlan.End.broken`.
    private var fatal: (any Error)?

    init(_ download: Download, _ feed: VerifierFeed) {
        self.download = download
        sink = DownloadSink(of: download, feed: feed)
        receivingSince = download.clock.now
    }

    nonisolated var coordinator: FetchCoordinator { download.coordinator }
    nonisolated var request: FetchRequest { download.request }

    /// Returns when the body is committed.
    func run() async throws {
        defer {
            sink.endHandover()
            download.lease.replace(with: nil)
        }
        let remains = sink.file
        if remains != nil { download.contributors.add("an earlier transfer") }
        download.handle(.start(contiguousEnd: remains?.contiguousEnd, size: remains?.size))
        for await effect in download.effects {
            switch effect {
            case .finish(let size):
                await stopAll()
                return try await sink.finish(size, signer: peers?.peer)
            case .giveUp(let end):
                await stopAll()
                throw failure(end)
            default: await perform(effect)
            }
        }
        throw FetchFailure.cancelled
    }

    private func perform(_ effect: PullPlan.Effect) async {
        switch effect {
        case .askPeers(let localZoneFailed): report { await $0.askPeers(localZoneFailed) }
        case .ask(let attempt): report { await $0.ask(attempt) }
        case .begin(let size): report { try await $0.begin(size) }
        case .compare(let end): report { try await $0.compare(upTo: end) }
        case .drop: report { await $0.drop() }
        case .findPartial: report { await $0.findPartial() }

        case .receive(let offer, let offset): receive(offer, from: offset)
        case .start(let supply): supplies[supply] = Task { await run(supply) }
        case .stop(let supply): supplies[supply]?.cancel()
        case .steerDelta(let command): await delta?.handle(command)
        case .measure(let server, let count, let isShared):
            trial = Task { await measure(server, count: count, isShared: isShared) }
        case .close(let ending): await close(ending)

        case .fetchRange(let range): ranges[range] = Task { await fetch(range) }
        case .stopRange(let range): ranges[range]?.cancel()

        case .closeSource: await closeSource()
        case .releaseLease: download.lease.replace(with: nil)
        case .leaveBusyHolders:
            coordinator.logger.notice(
                "the peers that have \(request.name) stay busy; asking other sources too")
        case .setParked(let isParked): coordinator.setParked(download, isParked)
        case .setTimer(let deadline): setTimer(deadline)
        case .finish, .giveUp: break
        }
    }

    /// Runs work in a task, and passes its outcome to the plan.
    private func report(_ work: @escaping @Sendable (isolated Transfer) async throws -> PullPlan.Event) {
        Task {
            do { download.handle(try await work(self)) } catch {
                fatal = error
                download.handle(.broke)
            }
            // The plan knows of a lease only from this outcome.
            download.lease.reportLoss(to: download)
        }
    }

    private func setTimer(_ deadline: ContinuousClock.Instant?) {
        timer.take()?.cancel()
        guard let deadline else { return }
        timer = Task {
            // Unlike a sleep, this wait frees its memory when it is canceled.
            try? await OneShot<Void>().value(until: deadline, clock: download.clock)
            if !Task.isCancelled { download.handle(.timerFired(await measurements())) }
        }
    }

    private func stopAll() async {
        for task in [timer, trial].compactMap(\.self) + supplies.values + ranges.values { task.cancel() }
        coordinator.setParked(download, false)
        await closeSource()
    }

    // MARK: the sink

    private func begin(_ size: Int64?) async throws -> PullPlan.Event {
        let (offer, offset) = download.state.withLock { ($0.plan.offer, $0.plan.progress.offset) }
        return .begun(isAdmitted: try await sink.begin(size: size, from: sender(of: offer), at: offset))
    }

    private func drop() async -> PullPlan.Event {
        await download.state.withLock { $0.ingest.take() }?.abandon()
        return .dropped
    }

    private func sender(of offer: SupplyOffer?) -> DownloadSink.Sender {
        var sender = DownloadSink.Sender()
        switch offer {
        case .server(let server):
            sender.origin = .upstream(server.name)
            sender.isPrivate = stream?.metadata.authenticated ?? true
        case .peers:
            guard let peers else { break }
            sender.origin = peers.peer.origin
            sender.isPrivate = request.isPrivate(peers.metadata)
            sender.writesAnywhere = true
            sender.mayRelay = canRelay(from: peers)
            sender.isInZone = peers.remoteHolder == nil
        case .partial, nil:
            sender = sink.sender
            sender.writesAnywhere = true
        }
        return sender
    }

    // MARK: supplies

    private func receive(_ offer: SupplyOffer, from offset: Int64) {
        sink.expect(sender(of: offer), from: offset)
        receivingSince = download.clock.now
        switch offer {
        case .server: plain = stream
        case .peers: plain = peers.map { PieceSupply(peers: $0, download: download) }
        case .partial: break
        }
    }

    private func run(_ supply: Reception.Supply) async {
        var outcome = Reception.Outcome.exhausted
        do {
            switch supply {
            case .plain: try await plain?.run(into: sink)
            case .delta: try await delta?.run(into: sink)
            case .negotiation: outcome = try await negotiateDelta()
            }
        } catch {
            outcome = self.outcome(of: error)
        }
        download.handle(.supplyEnded(supply, outcome, sink.extent))
    }

    private func outcome(of error: any Error) -> Reception.Outcome {
        if error is DownloadSink.BytesDiffer { return .differs }
        let isOfSender = error is UpstreamFailure || error is PeerTransferFailure
        if Task.isCancelled, isOfSender || error is CancellationError { return .stopped }
        // An error of the store while peers write to it may be theirs, as with a wrong size.
        guard isOfSender || sink.sender.writesAnywhere && sink.file != nil else {
            fatal = error
            return .broken
        }
        let isBusy = error as? PeerTransferFailure == .busy
        if sink.sender.writesAnywhere, !isBusy {
            coordinator.logger.notice(
                "failed to fetch \(request.name) at byte \(sink.position): \(sink.sender.origin.text): \(error)"
            )
        }
        return (error as? UpstreamFailure).map { .failed($0) } ?? .peersFailed(isBusy: isBusy)
    }

    private func close(_ ending: Reception.Ending) async {
        trial.take()?.cancel()
        supplies = [:]
        plain = nil
        let position = sink.position
        await delta.take()?.close(ending, isComplete: position == sink.total)
        await closeSource()
        switch ending {
        case .failed(let failure):
            coordinator.logger.notice("failed to fetch \(request.name) at byte \(position): \(failure)")
        case .outpaced(let peers, let rival) where rival.id.node == nil:
            download.changeChoice { $0.outpaced = (peers, rival) }
        default: break
        }
        coordinator.logger.debug(
            "stopped receiving \(request.name) from \(sink.sender.origin.text) at byte \(position): \(ending)"
        )
    }

    private func fetch(_ range: Range<Int64>) async {
        var hasFailed = true
        do {
            if let sources = download.state.withLock({ $0.plan.rangeSources }) {
                try await RangeSupply(download: download, range: range, sources: sources).run(into: sink)
                hasFailed = false
            }
        } catch _ where Task.isCancelled {
            hasFailed = false
        } catch {
            coordinator.logger.notice(
                "failed to fetch \(request.name), bytes \(range): \(FetchFailure(error))")
        }
        ranges[range] = nil
        download.handle(.rangeEnded(range, hasFailed: hasFailed))
    }

    // MARK: the end

    private func failure(_ end: PullPlan.End) -> any Error {
        switch end {
        case .failed(let failure): return FetchFailure(failure)
        case .busy(let failure): return failure == .cancelled ? FetchFailure.cancelled : .holdersBusy(failure)
        case .unwanted: return FetchFailure.cancelled
        case .broken: return fatal ?? FetchFailure.cancelled
        case .unexpected(let event, let state):
            coordinator.logger.error(
                "the download of \(request.name) failed, because the event \(event) occurred in the state \(state); please report this bug"
            )
            return FetchFailure.cancelled
        case .contradicted(let source, let offset):
            download.suspect()
            let other = request.sources[source].member.name
            return FetchFailure.bytesDiffer(
                first: download.contributors.names.last { $0 != other } ?? "an earlier response",
                second: other, at: offset)
        }
    }
}

extension Ingest {
    /// The end of the contiguous prefix that starts at offset 0.
    package var contiguousEnd: Int64 { present.first.map { $0.lowerBound == 0 ? $0.upperBound : 0 } ?? 0 }
}

import FetchPlanning
import PeerExchange
import Support
import Upstream

/// Collects the measurements by which the plan compares sources.
extension Transfer {
    func measurements() async -> Measurements {
        var measured = Measurements()
        measured.delta = await delta?.status
        sink.describe(in: &measured)
        measured.isClientWaiting = download.flow.priority == .client
        measured.savesBytes = download.layer?.savesBytes ?? false
        guard let client = coordinator.peers else { return measured }
        let meter = coordinator.meter
        measured.ranking = meter.ranking
        measured.servers = download.servers.map { meter.estimate(ofServer: $0.source.name, $0.kind) }
        measured.holder = meter.choice(for: download.subject)?.ranking.first { $0.id.node != nil }
        measured.peerRate = peers?.estimate.flatMap { meter.measurement(of: $0.id)?.rate }
        measured.sharers = Int64(max(1, coordinator.largeDownloadCount))
        measured.neighbors = client.members.count { $0.isNear && $0.isAlive }
        return measured
    }

    /// Measures a server with the first bytes of the body, and discards them.
    func measure(_ server: SourceID, count: Int64, isShared: Bool) async {
        var result = PeerWatch.TrialResult.skipped
        if let source = download.servers.first(where: { .server($0.source.name) == server })?.source,
            !isShared || coordinator.meter.beginTrial(of: server)
        {
            result = await receive(count, from: source) ? .measured : .failed
        }
        let measured = await measurements()
        if !Task.isCancelled { download.handle(.trialEnded(server, result, measured)) }
    }

    private func receive(_ count: Int64, from source: any BodySource) async -> Bool {
        let clock = download.clock
        let asked = clock.now
        guard let response = try? await source.open(from: 0, to: count, validator: nil) else { return false }
        defer { response.body.cancel() }
        let answered = clock.now
        var received: Int64 = 0
        while received < count {
            guard !Task.isCancelled, let bytes = try? await response.body.next() else { return false }
            received += Int64(bytes.readableBytes)
        }
        coordinator.meter.noteResponse(of: .server(source.name), after: answered - asked)
        // Some of the wait for the response counts, because the first bytes may have arrived with its head.
        let time = clock.now - answered + min(answered - asked, .milliseconds(10))
        let seconds: Double = max(time, .microseconds(1)) / .seconds(1)
        coordinator.meter.note(rate: Double(received) / seconds, of: .server(source.name))
        return true
    }
}

extension FetchCoordinator {
    /// The downloads that may share the WAN link. Those that follow a neighbor count too, because that neighbor uses the
    /// same link.
    fileprivate var largeDownloadCount: Int {
        runningFlights.count { download in
            download.proven.current == nil && download.request.size ?? .max > PeerWatch.trialSizes.lowerBound
                && download.isWanted
        }
    }
}

import ChunkStore
import FetchPlanning
import Gossip
import NIOCore
import PeerExchange
import PullThrough
import Support
import Synchronization
import Upstream

/// Offers one node a delta for each blob. A delta is a tenth of its blob, and needs no base.
struct SimulatedDeltas: LayerDeltas {
    static let share = 0.1

    let world: World
    let node: Int
    let settings: Scenario.Deltas

    func transfer(for request: FetchRequest, demand: Watched<DownloadDemand>) -> (any LayerTransfer)? {
        guard request.expected != nil else { return nil }
        return world.scenario.bodies.firstIndex { $0.name == request.name }.map { Layer(self, body: $0) }
    }
}

private final class Layer: LayerTransfer {
    private let deltas: SimulatedDeltas
    private let body: Int
    private let current = Mutex<Delta?>(nil)

    init(_ deltas: SimulatedDeltas, body: Int) {
        self.deltas = deltas
        self.body = body
    }

    var isRebuilding: Bool { current.withLock { $0 }?.isOpen ?? false }
    var savesBytes: Bool { isRebuilding }
    var reduction: SourceMeter.Reduction? { nil }

    func note(partial: Ingest?) {}

    func open(_ source: any BodySource, from offset: Int64, gapEnd: Int64?, validator: String?)
        async throws(UpstreamFailure) -> SourceAnswer
    {
        let response = try await source.open(from: offset, to: gapEnd, validator: validator)
        guard deltas.settings.isServedByUpstream, response.metadata.offset == offset,
            response.metadata.total != nil,
            let delta = begin(sender: nil)
        else { return SourceAnswer(response) }
        if !deltas.settings.isPaced { response.body.cancel() }
        return SourceAnswer(
            response.metadata, delta: delta, plain: source,
            body: deltas.settings.isPaced ? response.body : nil)
    }

    func mayRebuild(from peers: OfferingPeers) -> Bool { current.withLock { $0 == nil } }

    func negotiate(with peers: OfferingPeers, having ingest: Ingest) async throws(UpstreamFailure)
        -> (any DeltaSupply)?
    {
        let world = deltas.world
        guard let sender = world.credentials.firstIndex(where: { PeerName($0.id) == peers.holder }) else {
            return nil
        }
        let roundTrip = 2 * world.scenario.delay(from: deltas.node, to: sender)
        do { try await world.clocks[deltas.node].sleep(seconds: roundTrip) } catch { throw .cancelled }
        guard !world.isDead(sender) else {
            throw .unreachable(upstream: "node \(sender)", reason: "it is down")
        }
        return world.scenario.bodies[body].holders.contains(sender) ? begin(sender: sender) : nil
    }

    func end() {}

    /// Returns nil if the download has had a delta.
    private func begin(sender: Int?) -> Delta? {
        current.withLock { current in
            guard current == nil else { return nil }
            current = Delta(deltas, body: body, sender: sender)
            return current
        }
    }
}

private final class Delta: DeltaSupply {
    private struct State {
        var rebuilt: Int64 = 0
        var deltaBytes: Int64 = 0
        var isOpen = true
        var hasBroken = false
    }

    private static let step: Int64 = 128 << 10
    /// The seconds until the link is measured, and until a doubtful delta is certain.
    private static let measuringTime = 0.2
    private static let doubtTime = 0.5

    private let world: World
    private let settings: Scenario.Deltas
    private let node: Int
    private let body: Int
    /// Nil for the upstream.
    private let sender: Int?
    private let link: Link
    private let start: Double
    private let requested = OneShot<Void>()
    private let state = Mutex(State())

    init(_ deltas: SimulatedDeltas, body: Int, sender: Int?) {
        let world = deltas.world
        self.world = world
        self.body = body
        self.sender = sender
        settings = deltas.settings
        node = deltas.node
        link =
            sender.flatMap { world.links(from: $0, to: deltas.node).min { $0.rate < $1.rate } }
            ?? world.wanLink(of: node)
        start = world.time.seconds
        if !settings.isPaced { requested.fulfil(()) }
    }

    var isOpen: Bool { state.withLock { $0.isOpen } }

    var status: DeltaProgress {
        let time = world.time.seconds - start
        let state = state.withLock { $0 }
        let progress = Pacer.Progress(
            time: time, offset: 0, rebuilt: state.rebuilt, deltaBytes: state.deltaBytes,
            linkRate: time < Self.measuringTime ? nil : link.rate,
            isDoubtful: settings.isPaced && settings.isDoubtful && time < Self.doubtTime)
        return DeltaProgress(progress, isPaced: settings.isPaced, roundTrip: 0.01, slowRate: Pacer.slowRate)
    }

    func handle(_ command: DeltaCommand) {
        switch command {
        case .request, .continueAlone: requested.fulfil(())
        case .abandon: state.withLock { $0.isOpen = false }
        case .plainRuns, .receivedPlain: break
        }
    }

    func close(_ ending: Reception.Ending, isComplete: Bool) { state.withLock { $0.isOpen = false } }

    func run(into sink: DownloadSink) async throws {
        try await requested.value()
        let version = world.scenario.bodies[body].versions[0]
        var offset = sink.position
        while offset < version.size {
            let end = min(version.size, offset + Self.step)
            try await receive(forRebuilding: end - offset)
            if end > version.size / 2 {
                if settings.end == .becomesUseless { return }
                if settings.end == .breaksOnce, !state.withLock({ exchange(&$0.hasBroken, with: true) }) {
                    throw interruption
                }
            }
            state.withLock { $0.rebuilt = end }
            try await sink.append(version.buffer(offset..<end), at: offset, isRebuilt: true)
            offset = end
        }
    }

    private func receive(forRebuilding count: Int64) async throws {
        let deltaBytes = Int64(Double(count) * SimulatedDeltas.share)
        let arrival = link.send(Int(deltaBytes), at: world.time.seconds)
        try await world.clocks[node].sleep(untilSecond: arrival + Double(count) / settings.rebuildRate)
        let isReachable = sender.map { !world.isDead($0) } ?? (world.fault(.outage) == nil)
        guard isReachable, !world.isDead(node) else { throw interruption }
        state.withLock { $0.deltaBytes += deltaBytes }
        if sender == nil { world.journal.countUpstreamBytes(deltaBytes, of: body, at: node) }
    }

    private var interruption: UpstreamFailure {
        .cutShort(upstream: "the delta's sender", received: 0, expected: nil)
    }
}

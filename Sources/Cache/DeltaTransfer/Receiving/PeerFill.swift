import ChunkStore
import FetchPlanning
import NIOCore
import PullThrough
import Support

/// Completes a blob that peers have. Plain bytes come from the ranked transfer, which uses all holders, and a `Pacer`
/// decides when they run alongside the delta or instead of it.
struct PeerFill {
    /// The longest time between two decisions.
    private static let tick = Duration.milliseconds(25)
    /// How long an interrupted delta is retried before other peers and sources are considered.
    private static let resumeWindow = Duration.seconds(20)
    private static let resumeInterval = Duration.milliseconds(500)

    private let fetch: LayerFetch
    private let ingest: Ingest
    private let supply: PeerSupply
    private let start: ContinuousClock.Instant
    private let plain: PlainPieces
    /// The bytes of the download that are accounted for: those from before, from the delta, and as plain bytes.
    private var counted: Int64

    init(_ fetch: LayerFetch, into ingest: Ingest, from supply: PeerSupply) {
        (self.fetch, self.ingest, self.supply) = (fetch, ingest, supply)
        start = fetch.context.clock.now
        plain = PlainPieces(supply.fetchPlain)
        counted = supply.received()
    }

    private var clock: any MonotonicClock { fetch.context.clock }

    mutating func run() async throws {
        do {
            if supply.body.remoteHolder != nil {
                try await rebuild(knownRate: supply.body.estimate?.rate)
                await fetch.handle(.filled)
            } else if let rate = try await slowNeighborRate() {
                try await rebuild(knownRate: rate)
                await fetch.handle(.leftNeighbors)
            }
            if ingest.presentCount < supply.size { try await plain.finish() }
        } catch {
            await plain.pause()
            await fetch.handle(Task.isCancelled ? .outpaced : .interrupted)
            await fetch.handle(.leftNeighbors)
            throw error
        }
        await plain.pause()
    }

    /// Fetches plain bytes from neighbors. Returns their rate as soon as a delta is likely to be sooner, or nil at the
    /// end of the transfer.
    private func slowNeighborRate() async throws -> Double? {
        guard let neighbor = supply.body.estimate, supply.size >= TargetLayer.smallLimit, fetch.isUndecided
        else { return nil }
        plain.start()
        var pace = TransferPace(from: neighbor)
        repeat {
            let received = supply.received()
            pace.observe(received, now: supply.meter.now)
            if let rate = pace.rate ?? supply.meter.measurement(of: neighbor.id)?.rate, rate < Pacer.slowRate,
                Double(supply.size - received) > 2 * rate, fetch.context.isClientWaiting
            {
                return rate
            }
        } while try await plain.result(within: Self.tick * 2, clock: clock) == nil
        return nil
    }

    /// Writes the bytes of the delta, until it is complete or abandoned.
    /// - Throws: if the transfer was interrupted and should be resumed, instead of fetching the rest whole.
    private mutating func rebuild(knownRate: Double?) async throws {
        let link = try await fetch.decide(for: supply, from: ingest.contiguousEnd)
        // The link may have become faster, but plain bytes that prove it would cost more than the delta.
        let knownRate = knownRate.flatMap { $0 < link.slowRate ? $0 : nil }
        await fetch.resume()
        var pacer = Pacer(
            range: min(counted, supply.size)..<supply.size, roundTrip: link.roundTrip, slowRate: link.slowRate
        )
        var meter: SenderLink.Stream?
        var deadline = clock.now + Self.resumeWindow
        while ingest.presentCount < supply.size, let (rebuilt, deltaBytes) = await fetch.progress {
            await countPlainBytes(in: meter)
            let progress = Pacer.Progress(
                time: clock.seconds(since: start), offset: min(counted, supply.size), rebuilt: rebuilt,
                deltaBytes: deltaBytes, linkRate: link.rate(since: start) ?? knownRate, layers: link.layers,
                isDoubtful: fetch.isDoubtful)
            let step = fetch.isPaced ? pacer.next(progress) : .delta
            if step == .plain { break }
            if step == .delta || pacer.wantsDelta(progress) { await fetch.handle(.wantDelta) }
            if step == .delta {
                meter = nil
                await plain.pause()
            } else if case .failure(let error)? = try await plain.result(within: .zero, clock: clock) {
                guard !(error is StoreError), !fetch.isDoubtful else { throw error }
                await fetch.handle(.interrupted)
            } else {
                meter = meter ?? SenderLink.Stream(link)
                plain.start()
            }
            let offset = ingest.contiguousEnd
            let next: ByteBuffer?
            do {
                next = try await fetch.bytes(from: offset, within: fetch.isPaced ? Self.tick : .seconds(1))
            } catch {
                guard clock.now < deadline, !Task.isCancelled else { throw error }
                if fetch.isDoubtful { break }
                await fetch.handle(.interrupted)
                try await clock.sleep(for: Self.resumeInterval)
                await fetch.resume()
                continue
            }
            if let next {
                try await write(next, at: offset)
                deadline = clock.now + Self.resumeWindow
            } else if step == .measure {
                _ = try await plain.result(within: Self.tick, clock: clock)
            }
        }
        await fetch.stopRebuilding(isComplete: ingest.presentCount == supply.size)
    }

    private mutating func countPlainBytes(in meter: SenderLink.Stream?) async {
        let received = min(supply.received(), supply.size - 1)
        guard received > counted else { return }
        meter?.record(Int(received - counted))
        await fetch.handle(.receivedPlain(counted..<received, at: clock.now))
        counted = received
    }

    private mutating func write(_ bytes: ByteBuffer, at offset: Int64) async throws {
        let range = offset..<offset + Int64(bytes.readableBytes)
        counted += Int64(ingest.present.reduce(range.count) { $0 - $1.clamped(to: range).count })
        try await ingest.write(Array(buffer: bytes), at: offset)
    }
}

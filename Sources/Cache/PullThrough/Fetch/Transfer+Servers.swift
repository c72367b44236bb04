import ChunkStore
import FetchPlanning
import PeerExchange
import Support
import Upstream

/// The effects that ask a bucket, a parent or an upstream.
extension Transfer {
    func closeSource() async { await stream.take()?.close() }

    func ask(_ attempt: SourcePlan.Attempt) async -> PullPlan.Event {
        await closeSource()
        do { return .answered(try await open(attempt)) } catch {
            if await findLateHolder() { download.handle(.lateHolder) }
            return .failed(error)
        }
    }

    private func open(_ attempt: SourcePlan.Attempt) async throws(UpstreamFailure) -> SupplyOffer.Server {
        let source = request.sources[attempt.source].member
        // Do not download the whole body again just because the source recovers at this moment.
        if let unreachable = unreachable.take(), attempt.from == 0, unreachable.source == attempt.source {
            throw unreachable.failure
        }
        // The first source that a layer's transfer opens decides on a delta, and the bucket offers none.
        let opener = SourceOpener(source, layer: source.name == download.bucket ? nil : download.layer)
        download.layer?.note(partial: sink.file)
        do {
            let (answer, gapEnd) = try await open(attempt, with: opener)
            return offer(answer, from: source.name, gapEnd: answer.delta == nil ? gapEnd : nil)
        } catch {
            if error.isNobodyThere { coordinator.meter.forgetRate(of: .server(source.name)) }
            if request.expected == nil, attempt.from > 0, error.isNobodyThere {
                unreachable = (attempt.source, error)
            }
            throw error
        }
    }

    /// - Returns: the answer, and its requested end if it only fills a gap.
    private func open(_ attempt: SourcePlan.Attempt, with opener: SourceOpener) async throws(UpstreamFailure)
        -> (SourceAnswer, gapEnd: Int64?)
    {
        let file = sink.file
        var gapEnd = download.window?.upperBound
        if let received = ReceivedParts(of: download, file, before: attempt) {
            if let rest = await received.pieceRemainder() {
                do {
                    if let answer = try await rest.open(with: opener) { return (answer, rest.end) }
                } catch {
                    rest.cancel()
                    throw error
                }
            }
            gapEnd = received.gapEnd
            // One byte shows that the source serves this client and accepts ranges. The neighbors' bytes follow it.
            if await download.partials.find(for: download, having: file) { gapEnd = attempt.from + 1 }
        }
        let asked = download.clock.now
        let answer =
            attempt.comparesBeginning
            ? try await openAfterPrefix(attempt.from, with: opener)
            : try await opener.rest(
                from: attempt.from, to: attempt.to, gapEnd: gapEnd, validator: attempt.validator)
        if download.layer?.isRebuilding != true {
            coordinator.meter.noteResponse(of: .server(opener.source.name), after: download.clock.now - asked)
        }
        return (answer, gapEnd)
    }

    private func openAfterPrefix(_ count: Int64, with opener: SourceOpener) async throws(UpstreamFailure)
        -> SourceAnswer
    {
        guard let ingest = download.ingest,
            let prefix = try? await BodyPrefix(count, read: { @Sendable in try await ingest.read($0) })
        else { return try await opener.rest(from: 0) }
        return try await opener.rest(after: prefix)
    }

    private func offer(_ answer: SourceAnswer, from name: String, gapEnd: Int64?) -> SupplyOffer.Server {
        stream = StreamSupply(answer, from: name, gapEnd: gapEnd, for: download)
        delta = answer.delta?.supply
        let metadata = answer.metadata
        var offer = SupplyOffer.Server(
            offset: metadata.offset, total: metadata.total, validator: metadata.validator)
        offer.name = name
        offer.gapEnd = gapEnd
        offer.isNode = metadata.isPublic != nil
        offer.hasPartials = download.partials.areWaiting
        if answer.delta != nil { offer.delta = answer.body == nil ? .alone : .paced }
        return offer
    }

    /// Compares the response with the bytes already received.
    func compare(upTo end: Int64) async throws -> PullPlan.Event {
        guard let stream, let ingest = download.ingest else { return .compared(isSame: false) }
        do {
            return .compared(isSame: try await stream.begins(with: ingest, upTo: end))
        } catch let failure as UpstreamFailure {
            return .failed(failure)
        }
    }
}

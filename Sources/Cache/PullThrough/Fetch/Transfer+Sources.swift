import ChunkStore
import FetchPlanning
import NIOCore
import PeerExchange
import Support
import Upstream

/// The steps that fetch from a bucket, a parent or an upstream.
extension Transfer {
    mutating func open(_ attempt: SourcePlan.Attempt) async -> PullPlan.Event {
        relinquish()
        let source = request.sources[attempt.source].member
        // Do not download the whole body again just because the source recovers at this moment.
        if let unreachable = unreachable.take(), attempt.from == 0, unreachable.source == attempt.source {
            return .failed(unreachable.failure)
        }
        if let received = ReceivedParts(of: download, ingest, before: attempt) {
            if let rest = await received.pieceRemainder() { return await open(rest, at: source) }
            gapEnd = received.gapEnd
            // One byte shows that the source serves this client and accepts ranges. The neighbors' bytes follow it.
            if await download.partials.find(for: download, having: ingest) { gapEnd = attempt.from + 1 }
        }
        download.layer?.note(partial: ingest)
        let asked = ContinuousClock.now
        do throws(UpstreamFailure) {
            let answer =
                attempt.comparesBeginning
                ? try await proceed(at: source, from: attempt.from)
                : try await source.rest(
                    from: attempt.from, to: attempt.to ?? gapEnd, validator: attempt.validator,
                    isGap: gapEnd != nil)
            (self.answer, trafficSource) = (answer, .upstream(source.name))
            metered = MeteredResponse(of: source.name, asked: asked, in: download)
            if let size = answer.metadata.deltaSize, let total = answer.metadata.total {
                metered?.noteDelta(size: size, total: total)
            }
            if answer.metadata.isPublic != nil {
                download.state.withLock { $0.plan.note(node: attempt.source) }
            }
            return .answered(
                offset: answer.metadata.offset, total: answer.metadata.total,
                validator: answer.metadata.validator)
        } catch {
            if error.isNobodyThere { coordinator.meter.forgetRate(of: .server(source.name)) }
            if request.expected == nil, attempt.from > 0, error.isNobodyThere {
                unreachable = (attempt.source, error)
            }
            return .failed(error)
        }
    }

    /// Requests the rest of the body from a node that has the same prefix, or else the whole body.
    private func proceed(
        at source: any BodySource, from offset: Int64
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        guard let ingest,
            let beginning = try? await BodyPrefix(offset, read: { try await ingest.read($0) })
        else { return try await source.rest(from: 0, to: nil, validator: nil) }
        let answer = try await source.rest(from: offset, to: nil, validator: beginning.tag)
        guard answer.metadata.offset > 0 else { return answer }
        guard answer.metadata.validator == beginning.tag else {
            // The source returns ranges regardless of the condition.
            answer.body.cancel()
            return try await source.rest(from: 0, to: nil, validator: nil)
        }
        var metadata = answer.metadata
        metadata.validator = nil
        return UpstreamResponse(metadata: metadata, body: answer.body)
    }

    /// Completes a partial piece.
    private mutating func open(_ rest: PieceRemainder, at source: any BodySource) async -> PullPlan.Event {
        do throws(UpstreamFailure) {
            let asked = ContinuousClock.now
            let answer = try await rest.open(at: source)
            // A source that ignores ranges sends the whole body instead.
            if !(answer.body is PieceRemainder) {
                metered = MeteredResponse(of: source.name, asked: asked, in: download)
            }
            gapEnd = rest.end
            (self.answer, trafficSource) = (answer, .upstream(source.name))
            return .answered(offset: answer.metadata.offset, total: answer.metadata.total)
        } catch {
            rest.cancel()
            return .failed(error)
        }
    }

    /// Compares the response with the bytes already received.
    mutating func compare(upTo end: Int64) async throws -> PullPlan.Event {
        guard let answer, let ingest else { return .differs }
        var position: Int64 = 0
        while position < end {
            let next: ByteBuffer?
            do throws(UpstreamFailure) { next = try await answer.body.next() } catch { return .failed(error) }
            guard var bytes = next else { return .differs }
            let count = min(Int64(bytes.readableBytes), end - position)
            let cached = try await ingest.read(position..<position + count)
            guard let part = bytes.readSlice(length: Int(count)), part.readableBytesView.elementsEqual(cached)
            else { return .differs }
            position += count
            pending = bytes.readableBytes > 0 ? bytes : nil
        }
        return .answered(offset: end, total: answer.metadata.total, validator: answer.metadata.validator)
    }

    /// Reads the next bytes of the response and stores or relays them.
    mutating func read(_ range: Range<Int64>) async throws -> PullPlan.Event {
        let offset = range.lowerBound
        guard let answer else { return .ended }
        do throws(UpstreamFailure) {
            if pending == nil {
                pending = try await next(of: answer)
                if let pending { metered?.received(pending.readableBytes, isPaced: relay != nil) }
            }
            if let pending, offset + Int64(pending.readableBytes) > range.upperBound {
                throw .tooLong(upstream: trafficSource.text, limit: range.upperBound)
            }
            if pending == nil, offset == gapEnd {
                if relay == nil, let ingest, download.layer?.savesBytes != true {
                    await download.partials.copy(into: ingest, for: download)
                }
                return .filledGap(present: present(from: offset))
            }
            if pending == nil, let total, offset < total {
                throw .cutShort(upstream: trafficSource.text, received: offset, expected: total)
            }
        } catch {
            coordinator.logger.notice("failed to fetch \(request.name) at byte \(offset): \(error)")
            return .failed(error)
        }
        guard let bytes = pending else { return .ended }
        download.note(isPrivate: answer.metadata.authenticated)
        download.contributors.add(trafficSource.text)
        guard try await isSame(bytes, at: offset) else { return .differs }
        if relay != nil {
            try await pass(bytes, at: offset)
        } else {
            do { try await ingest?.write(BufferSource(buffer: bytes), at: offset) } catch let error
                as StoreError
                where error.isRefusedWrite
            {
                refusal = error
                return .refused
            }
        }
        pending = nil
        let end = offset + Int64(bytes.readableBytes)
        let lostLease = lease?.isLost ?? false
        if lostLease { lease = nil }
        return .received(end: end, present: present(from: end), lostLease: lostLease)
    }

    /// Reads from a response. While peers could continue instead, a short silence counts as a failure.
    private func next(of answer: UpstreamResponse) async throws(UpstreamFailure) -> ByteBuffer? {
        guard download.state.withLock({ $0.plan.mayReturnToNodes }), download.flow.priority != .ahead,
            download.layer?.isRebuilding != true
        else { return try await answer.body.next() }
        let deadline = ContinuousClock.now + .seconds(2)
        let watch = Task { [body = answer.body] in
            try await Task.sleep(until: deadline)
            body.cancel()
        }
        defer { watch.cancel() }
        do throws(UpstreamFailure) {
            return try await answer.body.next()
        } catch {
            guard .now >= deadline else { throw error }
            throw .unreachable(upstream: trafficSource.text, reason: "it has sent nothing for 2 seconds")
        }
    }

    /// Returns the end of the contiguous bytes from `offset`, whichever request fetched them.
    private func present(from offset: Int64) -> Int64 {
        guard relay == nil, let ingest, ingest.presentCount > offset else { return offset }
        return ingest.present.first { $0.contains(offset) }?.upperBound ?? offset
    }

    /// Returns whether a source's bytes match those already stored at the same offsets, for a body without a
    /// digest. The stored bytes came from peers, or from range requests that may have read an earlier
    /// version.
    private func isSame(_ bytes: ByteBuffer, at offset: Int64) async throws -> Bool {
        guard request.expected == nil, let ingest, ingest.presentCount > offset else { return true }
        let range = offset..<offset + Int64(bytes.readableBytes)
        for cached in ingest.present where cached.overlaps(range) {
            let both = cached.clamped(to: range)
            let start = bytes.readerIndex + Int(both.lowerBound - range.lowerBound)
            let part = bytes.viewBytes(at: start, length: both.count)
            guard try await part?.elementsEqual(ingest.read(both)) == true else { return false }
        }
        return true
    }
}

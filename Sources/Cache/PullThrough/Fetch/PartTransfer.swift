import Bandwidth
import ChunkStore
import Support
import Upstream

/// Fetches a range far beyond the contiguous prefix into the download's file, with a separate request, for as
/// long as the download has readers.
private struct PartTransfer {
    let download: Download
    let ingest: Ingest
    let range: Range<Int64>
    var plan: SourcePlan
    var offset: Int64

    /// Fetches the range.
    /// - Returns: the failure that stopped the transfer, or nil on success.
    mutating func failure() async -> FetchFailure? {
        do throws(FetchFailure) { try await run() } catch { return error }
        return nil
    }

    private mutating func run() async throws(FetchFailure) {
        while offset < range.upperBound, !isOvertaken {
            guard isWanted else { throw .cancelled }
            switch plan.next(from: offset, now: .now) {
            // This task is never canceled.
            case .wait(let pause): try? await Task.sleep(for: pause)
            case .giveUp(let failure): throw .upstream(failure)
            case .ask(let attempt):
                do { try await fetchRange(attempt) } catch {
                    guard let failure = error as? UpstreamFailure else { throw FetchFailure(error) }
                    plan.failed(failure)
                }
            }
        }
    }

    private var isWanted: Bool { download.state.withLock { !$0.readers.isEmpty } }

    /// Whether the main transfer has caught up. It fetches the rest, which would otherwise cross the WAN
    /// twice.
    private var isOvertaken: Bool { download.state.withLock { $0.plan.isAbout(toBring: offset) } }

    private mutating func fetchRange(_ attempt: SourcePlan.Attempt) async throws {
        let source = download.request.sources[attempt.source].member
        let answer = try await source.open(from: offset, to: range.upperBound, validator: attempt.validator)
        defer { answer.body.cancel() }
        guard answer.metadata.offset == offset, plan.accepts(answer.metadata.validator) else {
            throw UpstreamFailure.unusable(
                upstream: source.name,
                reason: "cannot fetch a byte range: the server ignores Range requests, or the content changed"
            )
        }
        plan.gives(validator: plan.validator)
        download.note(isPrivate: answer.metadata.authenticated)
        download.contributors.add(source.name)
        let start = offset
        while offset < range.upperBound, isWanted, !isOvertaken {
            guard let bytes = try await answer.body.next() else {
                throw UpstreamFailure.cutShort(
                    upstream: source.name, received: offset - start, expected: answer.metadata.length)
            }
            try await ingest.write(BufferSource(buffer: bytes), at: offset)
            offset += Int64(bytes.readableBytes)
        }
    }
}

extension Download.Subscription {
    /// A function that starts fetching a range if necessary, and returns without waiting for it.
    var bring: @Sendable (Range<Int64>) -> Void {
        { [weak download] range in download?.bring(range) }
    }
}

extension Download {
    /// Returns whether the main transfer is paused well before `offset`.
    func isLazy(beyond offset: Int64) -> Bool { state.withLock { $0.plan.isLazy(beyond: offset) } }

    /// Requests the whole body, because a reader is waiting for bytes that are released only after
    /// verification.
    func wantAll() {
        let demand = state.withLock { state in
            state.plan.wantAll()
            return state.plan.isDue ? state.demand.take() : nil
        }
        demand?.fulfil(true)
    }

    /// Ensures that the bytes at the start of `range` will be fetched, and returns without waiting for them.
    /// - Returns: whether a separate range request was started.
    @discardableResult
    func bring(_ range: Range<Int64>) -> Bool {
        guard let ingest = state.withLock({ $0.ingest }) else { return false }
        let present = ingest.present
        guard !present.contains(where: { $0.contains(range.lowerBound) }) else { return false }
        // A large part is written to the file before the plan is updated, so a reader that has consumed it is
        // not ahead of the transfer.
        let isNext = range.lowerBound <= ingest.contiguousEnd
        // A separate request would fetch the bytes that a running delta saves.
        if isNext || layer?.isRebuilding == true, !state.withLock({ $0.plan.isLazy }) { return false }
        let cached = present.map(\.lowerBound).first { $0 > range.lowerBound } ?? .max
        let (plan, range, demand) = state.withLock { state in
            let range = state.plan.free(range.lowerBound..<min(range.upperBound, cached))
            return (
                state.plan.want(range, now: .now), range, state.plan.isDue ? state.demand.take() : nil
            )
        }
        demand?.fulfil(true)
        guard let plan else { return false }
        RequestChain.detached {
            var part = PartTransfer(
                download: self, ingest: ingest, range: range, plan: plan, offset: range.lowerBound)
            var hasFailed = false
            let failure = await Flow.$current.withValue(self.flow) { await part.failure() }
            if let failure, failure != .cancelled {
                hasFailed = true
                self.coordinator.logger.notice(
                    "failed to fetch \(self.request.name), bytes \(range): \(failure)")
            }
            let demand = self.state.withLock { [hasFailed] state in
                state.plan.ended(range, failed: hasFailed)
                return state.plan.isDue ? state.demand.take() : nil
            }
            demand?.fulfil(true)
        }
        return true
    }
}

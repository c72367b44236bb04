package import ChunkStore
package import FetchPlanning
package import Gossip
internal import Support

/// Copies the bytes that one neighbor has of an unfinished download (Sources/Cache/sources.md).
package struct PartialTransfer: Sendable {
    /// Requests start small and grow, so that the progress of a slow neighbor shows early.
    private static let firstLength: Int64 = 32 << 10
    private static let requestsAtOnce = 4

    package let node: NodeID
    package let estimate: SourceEstimate
    package let offered: PartialRanges
    fileprivate let content: ContentRequest
    fileprivate let caller: any PeerCaller
    fileprivate let clock: any MonotonicClock

    /// Returns the number of offered bytes outside the ranges in `present`.
    package func count(beyond present: [Range<Int64>]) -> Int64 {
        Self.missing(offered, present).reduce(0) { $0 + $1.length }
    }

    private static func missing(_ offered: PartialRanges, _ present: [Range<Int64>]) -> [Range<Int64>] {
        let present = PresenceMap(present)
        return offered.ranges.flatMap(present.missing)
    }

    /// Writes the offered bytes that `ingest` lacks. It ends early if the neighbor or the disk fails, or if the task
    /// is canceled.
    package func run(into ingest: Ingest) async {
        // A refused range has a damaged block, and the neighbor still offers the blocks around it.
        guard await copy(offered, into: ingest),
            let rest = await caller.partialRanges(of: content, at: node), rest.size == offered.size
        else { return }
        _ = await copy(rest, into: ingest)
    }

    /// - Returns: whether the neighbor has refused ranges, and still responds.
    private func copy(_ offered: PartialRanges, into ingest: Ingest) async -> Bool {
        var wanted = Self.missing(offered, ingest.present)[...]
        return await withTaskGroup(of: Outcome.self) { group in
            var (length, outstanding, hasRefused) = (Self.firstLength, 0, false)
            while !Task.isCancelled {
                while outstanding < Self.requestsAtOnce, let run = wanted.popFirst() {
                    let range = run.lowerBound..<min(run.upperBound, run.lowerBound + length)
                    if range != run {
                        wanted.insert(range.upperBound..<run.upperBound, at: wanted.startIndex)
                    }
                    outstanding += 1
                    group.addTask { await copy(range, into: ingest) }
                }
                switch await group.next() {
                case .written(let time) where time < .milliseconds(100):
                    length = min(length * 2, PeerExchange.pieceLength)
                case .written: break
                case .refused: hasRefused = true
                case .failed:
                    group.cancelAll()
                    return false
                case nil: return hasRefused
                }
                outstanding -= 1
            }
            return false
        }
    }

    private enum Outcome {
        case written(after: Duration)
        case refused
        case failed
    }

    private func copy(_ range: Range<Int64>, into ingest: Ingest) async -> Outcome {
        let start = clock.now
        let request = PeerRequest.service(.partials, PartialRequest(.read(range), of: content).encoded)
        switch try? await caller.callWithRetries(request, of: node, within: .piece(.seconds(3)), clock: clock)
        {
        case .ok(let bytes)? where bytes.count == range.count:
            do { try await ingest.write(bytes, at: range.lowerBound) } catch { return .failed }
            return .written(after: clock.now - start)
        case .notCached?: return .refused
        default: return .failed
        }
    }

    /// Tells the neighbor that the completed blob had another digest.
    package func reject() async {
        let request = PeerRequest.service(.partials, PartialRequest(.reject, of: content).encoded)
        _ = try? await caller.call(request, of: node, within: PeerNetwork.partialTimeout)
    }
}

extension PeerCaller {
    fileprivate func partialRanges(of content: ContentRequest, at node: NodeID) async -> PartialRanges? {
        let request = PeerRequest.service(.partials, PartialRequest(.list, of: content).encoded)
        guard case .ok(let bytes)? = try? await call(request, of: node, within: PeerNetwork.partialTimeout)
        else { return nil }
        return try? PartialRanges(parsing: bytes)
    }
}

extension PeerNetwork {
    /// It is short, because the client waits and another source has all bytes.
    fileprivate static let partialTimeout = CallTimeout(silence: .seconds(1), inAll: .seconds(1))

    /// Returns the neighbors that offer a part of a blob, the soonest first. Only those that have announced one
    /// are asked.
    package func partials(of content: ContentRequest) async -> [PartialTransfer] {
        // The request may name private content, and the neighbor may have been revoked.
        guard case .blob(let digest) = content.subject, content.under == nil || revocations?.isRecent != false
        else { return [] }
        let id = InventoryID(partial: digest, secret: gossip.credentials.secret)
        let holders = await gossip.standings(ofHolders: id).filter { $0.isNeighbor && !$0.isDemoted }
        let ranked = meter.ranking.rank(holders.map(meter.estimate(of:)), for: PeerExchange.pieceLength)
        let calls = ranked.prefix(SourceSelection.askedLimit).map { estimate in
            Task { [caller, clock] () -> PartialTransfer? in
                guard let node = estimate.id.node,
                    let offered = await caller.partialRanges(of: content, at: node)
                else { return nil }
                return PartialTransfer(
                    node: node, estimate: estimate, offered: offered, content: content, caller: caller,
                    clock: clock)
            }
        }
        var found: [PartialTransfer] = []
        for call in calls { if let transfer = await call.value { found.append(transfer) } }
        return found
    }
}

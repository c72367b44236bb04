internal import ChunkStore
internal import Gossip
internal import Logging
internal import PeerExchange
internal import PullThrough
package import StatusReport
package import Support
internal import Synchronization

/// Computes the survival figure from the shares of this node and its local neighbors (Sources/Cache/copies.md).
/// It works only on request, and only if something has changed.
package final class SurvivalSurvey: Sendable {
    /// Returns the blobs that rollouts and `[keep]` hold.
    package typealias HeldBlobs = @Sendable () async throws -> Set<Digest>

    private typealias Instant = ContinuousClock.Instant

    private struct State {
        /// Counts the changes to this node's store and to its view of the zone.
        var generation = 0
        var changedAt: Instant
        /// The share is not counted again before `restsUntil`.
        var share: (value: SurvivalShare, generation: Int, restsUntil: Instant)?
        /// The figure is valid until `expiry`, or until the generation changes.
        var figure: (value: NodeStatus.Survival, generation: Int, expiry: Instant)?
    }

    /// How long a request waits for a count before it uses the previous one.
    private static let countTimeout = Duration.seconds(1)
    /// A count that takes longer than this is followed by a rest, so that counting uses at most 5 % of a core.
    private static let shortCount = Duration.milliseconds(250)
    /// The time after which all neighbors have seen a change.
    private static let settling = Duration.seconds(10)

    package let view: ZoneView
    private let heldBlobs: HeldBlobs
    private let state: Mutex<State>
    private let counts = SingleFlight<Bool, Void>()
    private let surveys = SingleFlight<Bool, NodeStatus.Survival>()

    /// Creates the survey and starts to answer the neighbors' requests for this node's share.
    package init(view: ZoneView, heldBlobs: @escaping HeldBlobs) {
        (self.view, self.heldBlobs) = (view, heldBlobs)
        state = Mutex(State(changedAt: view.clock.now))
        view.observe { [weak self] in self?.noteChange() }
        view.store.observe { [weak self] event in
            switch event {
            case .named, .unnamed: self?.noteChange()
            default: break
            }
        }
        view.setSurvivalSource { [weak self] in await self?.share().map { .ok($0.encoded) } ?? .busy(1000) }
    }

    /// Returns the figure within about two seconds. A member that has not responded by then is unknown.
    package func figure() async -> NodeStatus.Survival {
        let cached = state.withLock { state in
            state.figure.flatMap {
                $0.generation == state.generation && $0.expiry > view.clock.now ? $0.value : nil
            }
        }
        if let cached { return cached }
        let surveyed = try? await surveys.value(for: true, within: .seconds(2), clock: view.clock) {
            await self.survey()
        }
        if let surveyed { return surveyed }
        var figure = NodeStatus.Survival(nodes: 1 + view.neighbors.count { $0.locality == .local })
        figure.unknown = [.init(node: "the site", reason: "still counting")]
        return figure
    }

    private func noteChange() {
        state.withLock { ($0.generation, $0.changedAt) = ($0.generation + 1, view.clock.now) }
    }

    private func survey() async -> NodeStatus.Survival {
        let (generation, isSettled) = state.withLock {
            ($0.generation, $0.changedAt + Self.settling < view.clock.now)
        }
        let neighbors = view.neighbors.filter { !$0.locality.isRemote }
        async let own = share()
        let answers = (try? await neighbors.concurrentMap(atOnce: 64) { await self.share(of: $0) }) ?? []
        let gossip = view.network.gossip
        let names =
            [gossip.certifiedRecord.record.name ?? "this node"]
            + neighbors.map { $0.member.label }
        var figure = NodeStatus.Survival(nodes: 1 + neighbors.count { $0.locality == .local })
        var (shares, isFinal): ([SurvivalShare], Bool) = ([], isSettled)
        for (name, answer) in zip(names, [await own.map(Answer.share) ?? .counting] + answers) {
            switch answer {
            case .share(let share):
                shares.append(share)
                isFinal = isFinal && share.isCurrent
            case .olderRelease: figure.unknown.append(.init(node: name, reason: "older release"))
            case .counting, .silent:
                figure.unknown.append(
                    .init(node: name, reason: answer == .counting ? "still counting" : "no response yet"))
                isFinal = false
            }
        }
        figure.unknown.sort { $0.node < $1.node }
        figure.count(shares)
        state.withLock { [figure, isFinal] in
            $0.figure = (figure, generation, view.clock.now + .seconds(isFinal ? 3600 : 1))
        }
        return figure
    }

    private enum Answer: Equatable {
        case share(SurvivalShare)
        case counting, silent, olderRelease
    }

    private func share(of neighbor: Neighbor) async -> Answer {
        let node = neighbor.member.node
        guard neighbor.locality == .local else { return .silent }
        guard !view.isEarlierRelease(node) else { return .olderRelease }
        let timeout = Self.countTimeout * 1.5
        switch await view.network.call(
            .storeProfile, ProfileRequest.survival.encoded, at: node,
            within: CallTimeout(silence: timeout, inAll: timeout))
        {
        case .ok(let bytes)?: return (try? SurvivalShare(parsing: bytes)).map(Answer.share) ?? .silent
        case .busy?: return .counting
        case .unsupported?: return .olderRelease
        default: return .silent
        }
    }

    /// Returns this node's share, or nil if it has not been counted yet.
    private func share() async -> SurvivalShare? {
        let isDue = state.withLock { state in
            state.share.map { $0.generation != state.generation && $0.restsUntil <= view.clock.now } ?? true
        }
        if isDue {
            try? await counts.value(for: true, within: Self.countTimeout, clock: view.clock) {
                await self.count()
            }
        }
        return state.withLock { state in
            var share = state.share?.value
            share?.isCurrent = state.share?.generation == state.generation
            return share
        }
    }

    private func count() async {
        let (generation, start) = (state.withLock { $0.generation }, view.clock.now)
        do {
            let share = try await ShareCounter.count(in: view, heldBlobs: heldBlobs)
            let rest = max(view.clock.now - start - Self.shortCount, .zero) * 20
            state.withLock { $0.share = (share, generation, view.clock.now + rest) }
        } catch {
            state.withLock { $0.share = nil }
            view.logger.warning("failed to count the copies of this node's content: \(error)")
        }
    }
}

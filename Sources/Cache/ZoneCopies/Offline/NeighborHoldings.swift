internal import Gossip
internal import PeerExchange
internal import PullThrough
internal import Support
internal import Synchronization

/// Fetches the holdings of the local neighbors, and keeps each list until its owner has a new one.
final class NeighborHoldings: Sendable {
    enum Answer: Sendable {
        /// A page that has the whole list.
        case holdings(HoldingsPage)
        case unknown(reason: String)
    }

    private static let silence = Duration.milliseconds(1500)
    /// How long a neighbor may take to read a large store.
    private static let readTimeout = Duration.seconds(45)

    let view: ZoneView
    private let lists = Mutex<[NodeID: HoldingsPage]>([:])
    private let calls = SingleFlight<Call, PeerReply?>()

    private struct Call: Hashable {
        let node: NodeID
        let request: ProfileRequest
    }

    init(view: ZoneView) { self.view = view }

    /// Frees the memory of the lists.
    func forget() { lists.withLock { $0 = [:] } }

    func holdings(of neighbor: Neighbor) async -> Answer {
        let node = neighbor.member.node
        guard neighbor.locality == .local else { return .unknown(reason: "no response yet") }
        let deadline = view.clock.now + Self.readTimeout
        let known = lists.withLock { $0[node] }
        var list: HoldingsPage?
        while view.clock.now < deadline, !Task.isCancelled {
            let offset = list?.bytes.count ?? 0
            switch await call(.holdings(known: (list ?? known)?.version ?? 0, offset: offset), at: node) {
            case .ok(let reply)?:
                guard var page = try? HoldingsPage(parsing: reply) else {
                    return .unknown(reason: "invalid response")
                }
                if let list {
                    page.bytes = list.bytes + page.bytes
                } else if let known, known.version == page.version {
                    page.bytes = known.bytes
                }
                if page.bytes.count == page.size {
                    lists.withLock { [page] in $0[node] = page }
                    return .holdings(page)
                }
                guard (offset + 1..<max(page.size, offset + 1)).contains(page.bytes.count) else {
                    return .unknown(reason: "invalid response")
                }
                list = page
            case .busy?, .notCached?:
                list = nil
                try? await view.clock.sleep(for: .milliseconds(100))
            case .unsupported?: return .unknown(reason: OfflineRule.olderRelease)
            case .failed?, .denied?: return .unknown(reason: "cannot list its content")
            case nil: return .unknown(reason: "no response")
            }
        }
        return .unknown(reason: "still counting")
    }

    private func call(_ request: ProfileRequest, at node: NodeID) async -> PeerReply? {
        // The timeout of a call does not include the time to connect.
        let call = Call(node: node, request: request)
        return try? await calls.value(for: call, within: Self.silence, clock: view.clock) { [view] in
            await view.network.call(.storeProfile, request.encoded, at: node, within: .small(Self.silence))
        }
    }
}

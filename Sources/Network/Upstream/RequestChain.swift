import Bandwidth
import Support

/// The chain of nodes that forwarded a request, each to its parent, until it reached this node (`Via`, RFC
/// 9110, section 7.6.3). The chain is propagated to all work that the request starts, so that a node can
/// detect loops.
public struct RequestChain: Sendable, Equatable {
    /// A node in the chain.
    public struct Hop: Sendable, Equatable {
        /// The unique ID of the node: a prefix of its public key.
        package let id: String
        /// The node's display name.
        package let name: String?

        package init(id: String, name: String? = nil) { (self.id, self.name) = (id, name) }
    }

    /// The chain of the current task. It is empty if a client of this node started the request.
    @TaskLocal package static var current = RequestChain()

    private static let mark = "1.1 edgenode-"
    /// A longer hierarchy of parents is a misconfiguration.
    private static let longest = 16

    package private(set) var hops: [Hop] = []

    package init() {}

    /// - Parameter via: The value of the `Via` header. Entries from other proxies are ignored.
    package init(via: String) {
        for entry in via.split(separator: ",").prefix(64) {
            let words = entry.drop { $0 == " " }
            guard words.hasPrefix(Self.mark) else { continue }
            let parts = words.dropFirst(Self.mark.count).split(separator: " ", maxSplits: 1)
            let name = parts.dropFirst().first?.filter { !"()".contains($0) }.prefix(63)
            if let id = parts.first?.prefix(64) {
                hops.append(Hop(id: String(id), name: name.map { String($0) }))
            }
        }
    }

    /// Returns the `Via` value for a request that `hop` forwards.
    package func via(_ hop: Hop) -> String {
        (hops + [hop]).map { "\(Self.mark)\($0.id)" + ($0.name.map { " (\($0))" } ?? "") }
            .joined(separator: ", ")
    }

    /// Returns the reason why `hop` must not forward this request to its parent, or nil if it may.
    package func rejectionReason(at hop: Hop) -> String? {
        if let start = hops.firstIndex(where: { $0.id == hop.id }) {
            let names = (hops[start...] + [hop]).map { $0.name ?? $0.id }
            return
                "parent loop: \(names.joined(separator: " -> ")); remove upstream.parent from one of these nodes"
        }
        guard hops.count >= Self.longest else { return nil }
        return "the request was already forwarded by \(hops.count) nodes, each to its upstream.parent, "
            + "and the limit is \(Self.longest); point upstream.parent at a node closer to the upstream"
    }

    /// Wraps `work` so that it keeps the current chain and prefetch priority in whichever task runs it.
    package static func carrying<Result: Sendable>(
        _ work: @escaping @Sendable () async -> Result
    ) -> @Sendable () async -> Result {
        let (chain, isPrefetch) = (current, Flow.isPrefetch)
        if chain.hops.isEmpty, !isPrefetch { return work }
        return {
            await $current.withValue(chain) { await Flow.$isPrefetch.withValue(isPrefetch) { await work() } }
        }
    }

    /// Runs `work` with the current chain in a detached task that is never cancelled.
    package static func detached(_ work: @escaping @Sendable () async -> Void) {
        let work = carrying(work)
        Task.detached { await work() }
    }
}

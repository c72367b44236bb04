package import Gossip
internal import Synchronization

/// Tells the transfers of copies from those for clients, so that they count neither as use nor as savings
/// (Sources/Cache/copies.md).
package final class CopyTraffic: Sendable {
    /// Whether the current task fetches copies.
    @TaskLocal package static var isReceiving = false

    private let offers = Mutex<[NodeID: Int]>([:])

    /// Runs `body`, during which a member fetches the copies that this node has offered.
    package func sending<Value>(to node: NodeID, _ body: () async -> Value) async -> Value {
        offers.withLock { $0[node, default: 0] += 1 }
        defer { offers.withLock { $0[node] = $0[node].flatMap { $0 > 1 ? $0 - 1 : nil } } }
        return await body()
    }

    func isSending(to node: NodeID) -> Bool { offers.withLock { $0[node] != nil } }
}

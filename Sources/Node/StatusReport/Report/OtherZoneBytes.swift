import Gossip
import Support
import Synchronization

/// The content bytes that this node has sent to members of other zones, including members that have since left.
package final class OtherZoneBytes: Metric {
    private struct State {
        var source: (@Sendable () -> [NodeID: UInt64])?
        /// The last count of each member of the current source.
        var sent: [NodeID: UInt64] = [:]
        /// The sum over the earlier sources.
        var earlier: UInt64 = 0

        var total: UInt64 { sent.values.reduce(earlier, +) }
    }

    private let state = Mutex(State())

    /// Sets the source of the counts for each present member. They start at 0.
    package func set(_ source: @escaping @Sendable () -> [NodeID: UInt64]) {
        let earlier = UInt64(total)
        state.withLock { $0 = State(source: source, earlier: earlier) }
    }

    package var total: Int {
        let counts = state.withLock { $0 }.source?() ?? [:]
        return state.withLock { state in
            state.sent.merge(counts, uniquingKeysWith: max)
            return Int(clamping: state.total)
        }
    }

    package func render(into text: inout String) {
        let name = "edgenode_other_zones_served_bytes_total"
        MetricText.head(name, "Content bytes sent to members of other zones.", kind: "counter", into: &text)
        text += "\(name) \(total)\n"
    }
}

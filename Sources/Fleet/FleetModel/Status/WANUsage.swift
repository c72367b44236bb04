/// The WAN traffic of one or more nodes, and what they have saved (docs/bandwidth.md).
package struct WANUsage: Sendable, Equatable {
    /// The bytes on the link, in both directions.
    package private(set) var linkBytes: Int64
    /// The content bytes served to clients.
    package private(set) var servedBytes: Int64
    /// Whether a node has reported only the content that it received, as release 0.4.0 does.
    package private(set) var isPartial = false
    /// The longest period that a node's counters cover, if all nodes have reported theirs.
    package private(set) var seconds: Int?

    package init(linkBytes: Int64, servedBytes: Int64) {
        self.linkBytes = linkBytes
        self.servedBytes = servedBytes
    }

    /// Adds up the reports of some nodes. Returns nil if none has figures.
    package init?(_ nodes: [NodeReport.Health]) {
        let counts = nodes.compactMap { $0.linkBytes ?? $0.wanBytes }
        guard !counts.isEmpty else { return nil }
        linkBytes = counts.reduce(0, +)
        servedBytes = nodes.compactMap(\.servedBytes).reduce(0, +)
        isPartial = nodes.contains { $0.linkBytes == nil }
        let uptimes = nodes.compactMap(\.uptimeSeconds)
        seconds = uptimes.count == nodes.count ? uptimes.max() : nil
    }

    /// What the clients would have downloaded without the nodes, less the traffic on the link. It is 0 if the link has
    /// carried more, and nil if part of that traffic is unknown.
    package var savedBytes: Int64? { isPartial ? nil : mostSavedBytes }
    /// The same, or an upper bound if part of the traffic is unknown.
    package var mostSavedBytes: Int64 { max(0, servedBytes - linkBytes) }

    /// Returns the traffic on the link with its period, such as "85 KiB in 20m".
    package func text(size: (Int64) -> String, time: (Int) -> String) -> String {
        (isPartial ? "at least " : "") + size(linkBytes) + (seconds.map { " in \(time($0))" } ?? "")
    }
}

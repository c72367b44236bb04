/// The WAN traffic of a node, a site or the fleet, and what it has saved (docs/bandwidth.md).
///
/// The saving is the content that the nodes have served, less the traffic that they have spent on it. Content for a
/// member of another zone is served by its sender, and is traffic that its receiver spends.
package struct WANUsage: Sendable, Equatable {
    /// The bytes on the link, in both directions.
    package let linkBytes: Int64
    /// The content bytes served to clients and to members of other zones.
    package var servedBytes: Int64
    /// The bytes on the link without the content served to members of other zones.
    package let spentBytes: Int64
    /// Whether a node has reported only the content that it received, as release 0.4.0 does.
    package var isPartial = false
    /// The longest period that a node's counters cover, if all nodes have reported theirs.
    package var seconds: Int?

    package init(linkBytes: Int64, toClients: Int64, toOtherZones: Int64 = 0) {
        // A reply counts as content before it is written, and also if its connection then fails.
        let sent = min(toOtherZones, linkBytes)
        self.linkBytes = linkBytes
        servedBytes = toClients + sent
        spentBytes = linkBytes - sent
    }

    /// It is 0 if more was spent than served, and nil if part of the traffic is unknown.
    package var savedBytes: Int64? { isPartial ? nil : mostSavedBytes }
    /// The same, or an upper bound if part of the traffic is unknown.
    package var mostSavedBytes: Int64 { max(0, servedBytes - spentBytes) }

    /// Returns the traffic on the link with its period, such as "85 KiB in 20m".
    package func text(size: (Int64) -> String, time: (Int) -> String) -> String {
        (isPartial ? "at least " : "") + size(linkBytes) + (seconds.map { " in \(time($0))" } ?? "")
    }
}

import StatusModel

extension WANUsage {
    /// Adds up the reports of a site's nodes. Returns nil if none has figures.
    package init?(_ nodes: [NodeReport.Health]) {
        let counts = nodes.compactMap { $0.linkBytes ?? $0.wanBytes }
        guard !counts.isEmpty else { return nil }
        self.init(
            linkBytes: counts.reduce(0, +), toClients: nodes.compactMap(\.servedBytes).reduce(0, +),
            toOtherZones: nodes.compactMap(\.bytesToOtherZones).reduce(0, +))
        isPartial = nodes.contains { $0.linkBytes == nil }
        let uptimes = nodes.compactMap(\.uptimeSeconds)
        seconds = uptimes.count == nodes.count ? uptimes.max() : nil
    }

    /// Adds up the reports of several sites. Content that one sends to another counts once, at its receiver.
    package init?(ofFleet nodes: [NodeReport.Health]) {
        self.init(nodes)
        servedBytes = nodes.compactMap(\.servedBytes).reduce(0, +)
    }
}

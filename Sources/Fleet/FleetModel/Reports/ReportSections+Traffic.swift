import Support

extension ReportSections {
    private static let otherZonesTag = Tag(9)

    /// Adds the content that a node has sent to other zones. A node that has sent none needs no section.
    mutating func addTraffic(of health: NodeReport.Health) {
        guard let bytes = health.bytesToOtherZones else { return }
        var writer = WireWriter()
        writer.writeOptional(bytes)
        self[Self.otherZonesTag] = writer.bytes
    }

    /// Moves that figure to `health`. A malformed section is ignored.
    mutating func moveTraffic(to health: inout NodeReport.Health) {
        guard let bytes = self[Self.otherZonesTag].take() else { return }
        var reader = WireReader(bytes)
        health.bytesToOtherZones = try? reader.readOptional()
    }
}

import FleetModel
import NodeCommands
import NodeRuntime
import Support

/// Waits until the head office has fetched a new revision, so that CI can then move its tags and prune its registry.
struct StockWait {
    /// The wait ends after this long without progress. The head office keeps trying.
    private static let stallLimit = Duration.seconds(10)

    let name: String
    let revision: Int
    let client: NodeClient

    /// Returns the warnings about what the head office still lacks. Release 0.5.0 does not say, and causes none.
    /// - Parameter fleet: the status after the revision was created.
    func run(from fleet: FleetStatus) async -> [String] {
        let line = ProgressLine()
        defer { line.end() }
        let start = ContinuousClock.now
        var lastProgress = start
        guard var stock = stock(in: fleet) else { return [] }
        while [.checking, .fetching].contains(stock.state), .now - lastProgress < Self.stallLimit {
            if .now - start > .seconds(2) { line.show(FleetText.summary(of: stock)) }
            let pause = min(.seconds(1), .milliseconds(20) + (.now - start) / 4)
            guard (try? await Task.sleep(for: pause)) != nil else { break }
            // The node may be restarting.
            guard let status = try? await client.fleet() else { continue }
            // The rollout was removed, or no longer holds the revision.
            guard let next = self.stock(in: status) else { return [] }
            if next != stock { lastProgress = .now }
            stock = next
        }
        guard stock.state != .complete else { return [] }
        let advice =
            "keep the content at its source until edgenode rollout status \(name) no longer shows this"
        return ["\(stock.summary); \(advice)"] + stock.details
    }

    private func stock(in fleet: FleetStatus) -> RolloutStock.Revision? {
        fleet.rollouts.first { $0.name == name }?.stock?.revisions.first { $0.revision == revision }
    }
}

import FleetPages
import NodeRuntime
import StatusReport
import StatusUI
import Support

extension FleetFeature {
    package static var siteStatus: (any SiteStatus.Type)? { NodeStatus.Site.self }

    package static func exampleMetrics() throws -> [any Metric] { [try FleetMetrics.example()] }

    package static func clientNodes(of client: NodeClient) async -> ClientNodeListing? {
        guard let list = await client.machines(ofSite: nil), !list.machines.isEmpty else { return nil }
        let notes = list.problemLines + [list.incompleteNotice].compactMap(\.self)
        return ClientNodeListing(
            json: list.machines,
            lines: Table.machines(list, in: .text).paragraph + notes.map(TerminalText.line))
    }
}

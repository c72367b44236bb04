import FleetModel
import Gossip
import Support

/// Reads the input as a message of parts, as a file of lists, and as a page that a node has vouched for.
func checkClientNodeLists(_ input: [UInt8], key: NodeKey) {
    var writer = WireWriter()
    writer.writeBlock([1, 1] + SHA256.hash(input).prefix(12))
    writer.writeBlock(input)
    for message in [input, writer.bytes] {
        guard let list = try? ClientNodeList(parsing: message) else { continue }
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop"), interval: .seconds(30))
        var progress = RolloutProgress(.complete)
        progress.activeRevision = 1
        report.rollouts["till"] = NodeReport.Entry(serial: 1, progress)
        report.sections = ReportSections()
        report.clientNodes = list.summary
        var table = FleetTable()
        _ = table.record(SignedReport(report, key: key), now: 0)
        table.clientLists.add((try? ClientNodeList.parts(in: message)) ?? [], of: key.id)
        precondition(table.clientLists.currentList(of: key.id)?.nodes == list.nodes)
        precondition((try? table.clientLists.restore(table.clientLists.encoded)) != nil)
        _ = try? table.clientLists.restore(Array("edgenode-client-lists-v1\n".utf8) + key.id.bytes + input)
        checkViews(of: table)
        precondition((try? ClientNodeList(parsing: ClientNodeList(list.nodes).encoded)) != nil)
    }
}

private func checkViews(of table: FleetTable) {
    var delivery = Rollout.Delivery()
    delivery.targets = [SiteSelector(rawValue: "*")]
    delivery.canaries = delivery.targets
    let rollout = Rollout("till", after: nil, Rollout.Content(), delivery, now: 1)
    let sites = table.status(of: [rollout], expecting: [], now: 1).sites
    precondition(sites.allSatisfy { $0.errorCount == 0 || $0.state == .problem })
    let list = table.machines(
        ofSite: "shop", for: [rollout], expecting: [], inventory: SiteDirectory(), own: nil, now: 1)
    for machine in list?.machines ?? [] {
        precondition(machine.name == machine.name.printableASCII)
        _ = machine.releases.values.map(\.label)
    }
}

import FleetModel
import Upstream

@testable import FleetPlan

/// Carries the reports of a site's nodes over the routes that `UplinkSelection` chooses.
extension SimulatedSite {
    private static let parentURL = upstream("region.example")
    private static let officeURL = upstream("hq.example")

    private static func upstream(_ host: String) -> Upstream {
        Upstream(
            base: UpstreamURL(origin: UpstreamOrigin(scheme: .https, host: host)), trafficSource: .parent)
    }

    /// What becomes of a request from a node that has the WAN.
    private func contact(_ uplink: Uplink) -> LinkStatus.Contact {
        let outage = LinkStatus.Contact.unreachable("the link is down")
        guard let parent else { return office.isUp ? .accepted : outage }
        guard uplink.upstream == Self.parentURL else {
            return hasDirectRoute && office.isUp ? .accepted : outage
        }
        guard parent.isUp else { return outage }
        guard uplink.isSealed else { return .accepted }
        guard parent.passesSealedRequests, world.bug != .parentPassesNoProfile else { return .unsupported }
        return parent.isConnected ? .accepted : outage
    }

    /// The uplinks that accept the reports of a node with the WAN.
    private var workingUplinks: [Uplink] {
        guard isLinkUp else { return [] }
        var view = LinkView(interval: SimulatedWorld.interval)
        view.uplinks = parent == nil ? [.parent(Self.officeURL)] : [.sealed(Self.parentURL)]
        view.fallbackUplinks = parent == nil ? [] : [.sealed(Self.officeURL)]
        return UplinkSelection.uplinks(in: view, contact: contact).filter { contact($0) == .accepted }
    }

    /// Whether the head office itself answers a node with the WAN.
    var reachesHeadOffice: Bool { workingUplinks.contains(where: leadsToHeadOffice) }

    private func leadsToHeadOffice(_ uplink: Uplink) -> Bool {
        uplink.isSealed || uplink.upstream == Self.officeURL
    }

    /// The builds that a node with the WAN can fetch.
    var available: BuildSet {
        guard isLinkUp else { return BuildSet() }
        return parent?.available(for: self) ?? office.available(for: context.platform)
    }

    func exchangeReports() {
        let uplinks = workingUplinks
        // A neighbor passes on the reports of a node without the WAN, but not its downloads.
        let isConnected = !uplinks.isEmpty && running.contains { nodes[$0].hasWAN }
        for index in running {
            nodes[index].synchronizeClock(hasReply: isConnected)
            nodes[index].memory.isConnected = isConnected && nodes[index].hasWAN
            guard isConnected else { continue }
            for uplink in uplinks {
                let vouched = clientNodes.filter { $0.voucher == nodes[index].id }.map(\.state)
                let reply = send(nodes[index].nextReport(clientNodes: vouched), of: nodes[index], to: uplink)
                if leadsToHeadOffice(uplink) { observeReport(of: index) }
                if nodes[index].hasWAN { nodes[index].take(reply) }
            }
        }
    }

    /// Notes which rollbacks the head office has heard of, and so has to tell the node.
    private func observeReport(of index: Int) {
        let node = nodes[index]
        nodes[index].memory.toldRollbacks = [:]
        for (name, rollback) in context.site.rollbacks.sorted(by: { $0.key < $1.key }) {
            func isHeld(_ id: UInt64) -> Bool {
                office.hasAllRecords && office.disk.lists[name]?.targets(profile.site) == true
                    && office.disk.records[name]?.history.contains { $0.id == id } == true
            }
            if let target = rollback.keptTarget, !isHeld(target) {
                context.site.noteForgotten(name)
            } else if rollback.isKept, node.hasWAN {
                nodes[index].memory.toldRollbacks[name] = rollback.rejected
            }
            guard let installed = node.disk.installed[name], installed.isTargeted,
                installed.siteRollback != nil,
                installed.rejected == rollback.rejected
            else { continue }
            if isHeld(installed.active.id) {
                context.site.noteKept(name, target: installed.active.id)
            } else {
                context.site.noteForgotten(name)
            }
        }
    }

    private func send(_ report: SimulatedReport, of node: SimulatedNode, to uplink: Uplink) -> SimulatedReply
    {
        guard let parent, uplink.upstream == Self.parentURL else {
            if parent != nil { world.note(.fallbackRoute) }
            office.recover(node.disk.lists)
            return office.answer(report, through: nil)
        }
        guard uplink.isSealed else {
            world.note(.forwardedReport)
            return parent.answer(report)
        }
        office.recover(node.disk.lists)
        let reply = office.answer(report, through: SimulatedParent.name)
        if reply.profile != node.disk.profile { world.note(.profileThroughParent) }
        return reply
    }
}

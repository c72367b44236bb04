import FleetModel
import FleetPages
import FleetSite
import HTTPFront
import OperatorAPI
import StatusReport
import Support

/// The routes that show the fleet, and remove a site from it.
package enum FleetRoutes {
    package struct Forgotten: Codable, Sendable {
        package let nodes: Int
    }

    package static let status = OperatorRoute<Void, FleetStatus>(
        .get, "/api/v1/fleet", summary: "shows the sites and rollouts", access: .statusReaders,
        request: .empty, response: .json(.snakeCase.withNewline), failures: .fleet, audit: .changesNothing)

    /// The input is the name of a site, or nil for the client nodes of this node's cluster.
    package static let machines = OperatorRoute<String?, MachineList>(
        .get, "/api/v1/fleet/machines", summary: "lists the machines of a site", access: .statusReaders,
        request: .init(
            encode: { OutgoingRequest(query: [("site", $0)]) }, decode: { $0.query.values("site").first }),
        response: .json(.snakeCase.withNewline), failures: .fleet, audit: .changesNothing)

    /// The input is the name of a site, the name or key of a node, or `*` for all refused nodes.
    package static let forget = OperatorRoute<String, Forgotten>(
        .delete, "/api/v1/fleet", summary: "forgets a site", access: .role(.admin, "to forget a site"),
        webPages: .refused(noStore: false), request: .field("site"), response: .json(.snakeCase.withNewline),
        failures: .fleet,
        audit: .record(.site) { site, reply, user in
            AuditNote(site, "forget", by: user, details: [pluralize(reply.nodes, "node")])
        })

    package static func handlers(_ fleet: FleetService) -> [OperatorHandler] {
        [
            status.handler { _, caller in await fleet.viewer(caller).view(of: fleet.status) },
            machines.handler { site, caller in
                await fleet.viewer(caller).view(of: try await fleet.machineList(ofSite: site))
            },
            forget.handler { site, _ in Forgotten(nodes: try await fleet.forget(site)) },
        ]
    }
}

extension FailureFormat {
    static let fleet = text(types: [(CommandFailure.self, 422), (RolloutLibrary.Refusal.self, 422)])
}

extension FleetService {
    /// The routes at which sites report and poll.
    package var reportRoutes: [Router.Route] {
        [
            Router.Route(
                .exact(SyncResponder.path), about: "reports of sites",
                SyncResponder(self, isForMembers: false)),
            Router.Route(.exact(PollRequest.path), about: "long polls of sites", PollResponder(fleet: self)),
        ]
    }

    func viewer(_ caller: OperatorCaller) async -> StatusViewer {
        await StatusViewer(caller.request, environment.access, admission: caller.admission)
    }

    fileprivate func machineList(ofSite name: String?) async throws -> MachineList {
        guard let name else { return await clientNodesOfCluster(includesOtherZones: true) }
        guard let list = machines(ofSite: name) else {
            throw CommandFailure(.usage, "this node knows no site \(QuotedText(name)); see edgenode fleet")
        }
        return list
    }

    /// Removes the reports of a site or node, releases its holds, and returns the number of nodes.
    fileprivate func forget(_ name: String) async throws -> Int {
        let before = table.value.rows
        var count = table.update { $0.forget(name) }
        count += candidateList.update { $0.forget(name) }
        for (node, row) in before where table.value.rows[node] == nil {
            try await office.value.protect([], except: [], for: row.signed)
        }
        count += try await dismissRefused(name)
        // The holds outlast a row that is lost, or that a node of release 0.4.0 has removed.
        if let others = try await office.value.releaseHolds(ofSite: name, counted: before.keys) {
            count = max(1, count + others)
        }
        guard count > 0 || name == "*" else {
            throw CommandFailure(.usage, "no site or node named \(QuotedText(name)) has reported")
        }
        await saveTable()
        // A site that is still running has to report the images that it uses again, to any head office node.
        replicator.changeConfiguration()
        return count
    }
}

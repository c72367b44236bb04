import FleetModel
import Gossip
import Support

/// A client node that has reported for a site.
package struct KnownClientNode: Codable, Sendable, Equatable {
    package let key: String
    package let name: String

    package init(key: String, name: String) {
        self.key = key
        self.name = name
    }
}

/// Creates and revokes client tokens, and removes client nodes (docs/fleet/client-nodes.md).
extension EnrollmentService {
    /// Returns the client nodes of the site with this name.
    package typealias ClientNodes = @Sendable (_ site: String) -> [KnownClientNode]

    /// Returns nil if the change does not concern client nodes.
    func applyToClientNodes(_ change: SiteChange, reports: Reports, clientNodes: ClientNodes) async throws
        -> SiteListing?
    {
        let known = change.node == nil ? [] : clientNodes(change.name)
        guard store.read({ ClientNodeEdit.handles(change, in: $0, known: known) }) else { return nil }
        let siteReports = change.action == .clientToken ? reports { $0 == change.name } : []
        var reply = SiteListing()
        var siteIDs: [String] = []
        let commit = try await self.change { index in
            let edit = try ClientNodeEdit(
                change, of: index, known: known, reports: siteReports, office: office, now: Self.now)
            reply = edit.reply
            siteIDs = edit.siteIDs
            return edit.records
        }
        reply.changed = commit.changed
        reply.notReplicatedTo = commit.notReplicatedTo
        let notes = change.action == .clientToken ? commit.notes : commit.notes + siteIDs.flatMap(delayNotes)
        reply.notes = (reply.notes ?? []) + notes
        return reply
    }

    /// A node that keeps its own receipt is not told of a new one, and so does not notice a removal.
    private func delayNotes(ofSite id: String) -> [String] {
        store.read { index in
            index.members(.site(id)).filter { retained(byNode: $0.node.key, in: index) != nil }.map {
                "\($0.node.name) applies this only after you decide on the changes that it has returned; "
                    + "run edgenode fleet approve or reject"
            }
        }
    }
}

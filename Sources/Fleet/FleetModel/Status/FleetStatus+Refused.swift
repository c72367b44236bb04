import FleetProblems
import Problems

extension FleetStatus {
    /// A node whose site login the inventory does not know. All but the key and the address are its claims.
    package struct RefusedNode: Codable, Sendable, Equatable {
        package var site: String
        package var name: String
        package var key: String
        package var labels: [String]
        package var address: String?
        package var lastSeenSeconds: Int
        /// Whether rollouts count the node, because it may have joined after the backup that was restored.
        package var awaited: Bool
    }

    /// Stands for the site of a hidden node if there is none of exactly the claimed name.
    private static let hiddenSite = "(hidden)"

    /// Adds the refused nodes, and keeps the rollouts that target an awaited one from being complete at its site.
    mutating func add(_ listing: RefusedNodes.Listing, to rollouts: [Rollout]) {
        refused = listing.shown.isEmpty ? nil : listing.shown
        hiddenAwaited = listing.hidden.isEmpty ? nil : listing.hidden.count
        let awaited = listing.shown.filter(\.awaited)
        guard !awaited.isEmpty || !listing.hidden.isEmpty else { return }
        var byName = Dictionary(sites.map { ($0.name, $0) }) { $1 }

        func hold(_ node: RefusedNode, at name: String, reason: String) {
            var site =
                byName[name]
                ?? Site(
                    name: name, labels: node.labels, state: .problem, lastSeenSeconds: node.lastSeenSeconds,
                    nodes: [], rollouts: [:])
            let identities = [site.labels, node.labels].map { SiteIdentity(name: node.site, labels: $0) }
            for rollout in rollouts where identities.contains(where: rollout.targets) {
                guard site.rollouts[rollout.name]?.state != .failed else { continue }
                site.rollouts[rollout.name] = RolloutProgress(.pending, "\(reason); see edgenode fleet")
            }
            byName[name] = site
        }

        for node in awaited {
            hold(node, at: node.site, reason: "\(node.name) is refused")
            var entry = Node(
                key: node.key, name: node.name, state: .problem, lastSeenSeconds: node.lastSeenSeconds)
            entry.setObserved([
                Problem(.nodeRefused, subject: node.name, ["claimed": node.site, "key": node.key])
            ])
            byName[node.site]?.state = .problem
            byName[node.site]?.nodes.removeAll { $0.key == node.key }
            byName[node.site]?.nodes.append(entry)
        }
        for node in listing.hidden {
            let name = byName[node.site] == nil ? Self.hiddenSite : node.site
            hold(node, at: name, reason: "an unverified node is refused")
        }
        sites = byName.values.sorted { $0.name < $1.name }
    }
}

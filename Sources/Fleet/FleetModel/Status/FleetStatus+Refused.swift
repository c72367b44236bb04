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

    /// Lists the awaited nodes among the sites, so that no rollout that targets one of them is complete.
    mutating func addAwaited(_ refused: [RefusedNode], to rollouts: [Rollout]) {
        guard refused.contains(where: \.awaited) else { return }
        var byName = Dictionary(sites.map { ($0.name, $0) }) { $1 }
        for node in refused where node.awaited {
            var site =
                byName[node.site]
                ?? Site(
                    name: node.site, labels: node.labels, state: .problem,
                    lastSeenSeconds: node.lastSeenSeconds,
                    nodes: [], rollouts: [:])
            site.state = .problem
            site.nodes.removeAll { $0.key == node.key }
            var entry = Node(
                key: node.key, name: node.name, state: .problem, lastSeenSeconds: node.lastSeenSeconds)
            entry.setObserved([
                Problem(.nodeRefused, subject: node.name, ["claimed": node.site, "key": node.key])
            ])
            site.nodes.append(entry)
            let identities = [site.labels, node.labels].map { SiteIdentity(name: node.site, labels: $0) }
            for rollout in rollouts where identities.contains(where: rollout.targets) {
                guard site.rollouts[rollout.name]?.state != .failed else { continue }
                site.rollouts[rollout.name] = RolloutProgress(
                    .pending, "\(node.name) is refused; see edgenode fleet")
            }
            byName[node.site] = site
        }
        sites = byName.values.sorted { $0.name < $1.name }
    }
}

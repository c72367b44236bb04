import FleetModel

/// A client node gets the builds that its site has decided on, with or without the site's nodes.
extension SimulatedClientNode {
    /// - Parameter node: nil for the pulls that would happen if none of the site's nodes answered.
    func checkPulls(through node: SimulatedNode? = nil) {
        for tag in Build.Tag.allCases where offeredTags.contains(tag) {
            let build = pull(tag, through: node)
            context.world.expect(
                .releasedTags, context.site.releasedBuilds.contains(build),
                "\(name) gets \(build) from \(node?.name ?? "the registry"), which its site has never released"
            )
        }
    }
}

extension SimulatedSite {
    /// Checks that the tags of an active revision stay as they are when all nodes fail. Call it when the fleet has settled.
    func checkDirectPulls(of lists: [Rollout]) {
        // A client node may keep a rollback that the site has lost, and with it that rollback's shared tags.
        guard context.site.rollbacks.values.allSatisfy(\.isBinding), lists.allSatisfy(isDecided) else {
            return
        }
        let tags = lists.filter { $0.targets(profile.site) }.flatMap(\.content.builds.elements).map(\.tag)
        for client in clientNodes {
            for tag in tags {
                let build = client.pull(tag, through: nil)
                world.expect(
                    .releasedTags, build == nodes[0].store.tags[tag],
                    "without the site's nodes, \(client.name) gets \(build) instead of \(nodes[0].store.tags[tag] as Any)"
                )
            }
        }
    }
}

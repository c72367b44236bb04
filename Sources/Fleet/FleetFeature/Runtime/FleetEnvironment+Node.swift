import FleetPack
import FleetSite
import MachineClients
import NodeRuntime

extension FleetEnvironment {
    init(_ serving: ServingComponents, _ parts: FleetParts) {
        let controls = serving.clients.accessControls
        let name =
            serving.configuration.node.shownName
            ?? parts.persistent.shortKey.filter { $0.isLetter || $0.isNumber }
        self.init(
            serving.configuration, name: name, node: parts, prefetcher: serving.prefetcher,
            access: controls.access, policy: controls.policy, transport: serving.transport
        ) { [modules = serving.modules] parent in
            PackLink(parent: parent, pool: modules.sources.pool, preloads: parts.persistent.preloads) {
                modules.upstreams(for: $0).first
            }
        }
        publishClientSettings = { [configuration = serving.configuration] in
            await SetupPublisher.publishNow(configuration)
        }
        hasUnreachableUpstream = {
            [upstreams = serving.upstreams, cluster = parts.persistent.cluster] in
            upstreams.hasOutage(parentOutages: $0, cluster: cluster)
        }
        if let nodes = parts.persistent.siteNodes {
            siteContact = {
                nodes.status == .removed ? .removed : nodes.isDown ? .down : .answers
            }
            searchSite = { await nodes.prepareRequest() }
        }
    }

}

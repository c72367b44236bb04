import FetchPlanning
import Gossip
import NodeConfig
import PeerExchange
import Upstream

/// Builds the report of `edgenode peers`: the members, and the order of all sources.
package struct PeersReport: Sendable {
    private let cluster: ClusterRuntime
    private let configuration: NodeConfiguration
    private let pool: UpstreamPool
    private let hasBucket: Bool

    /// - Parameter hasBucket: whether a bucket caches layers.
    package init(
        cluster: ClusterRuntime, configuration: NodeConfiguration, pool: UpstreamPool, hasBucket: Bool
    ) {
        (self.cluster, self.configuration, self.pool, self.hasBucket) = (
            cluster, configuration, pool, hasBucket
        )
    }

    package func summary() async -> ClusterSummary {
        let (gossip, meter) = (cluster.gossip, cluster.network.meter)
        let members = await gossip.standings(of: gossip.nearest()).map(meter.estimate(of:))
        let servers = servers.map {
            meter.estimate(ofServer: $0, $0 == SourceCatalog.bucketName ? .bucket : .upstream)
        }
        var summary = cluster.report
        summary.sources = SourceCatalog(meter: meter, cluster: cluster, parents: configuration.parents)
            .order(of: members + servers, for: SourceCatalog.typicalSize)
        return summary
    }

    /// The bucket, the parents and the module proxies, and the registries that have been contacted.
    private var servers: [String] {
        let contacted = Set(pool.health.map(\.upstream))
        let upstreams =
            configuration.parents + configuration.registryEndpoints.filter { contacted.contains($0.name) }
            + configuration.moduleUpstreams.upstreams.filter { $0.base.origin.scheme != .git }
        // Registries that a wildcard allows are not in the configuration.
        let measured = cluster.network.meter.servers.compactMap { source -> String? in
            guard case .server(let name) = source, contacted.contains(name) else { return nil }
            return name
        }
        var seen: Set<String> = []
        return ((hasBucket ? [SourceCatalog.bucketName] : []) + upstreams.map(\.name) + measured.sorted())
            .filter { seen.insert($0).inserted }
    }
}

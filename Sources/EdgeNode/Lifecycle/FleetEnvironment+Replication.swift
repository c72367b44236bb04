import Certificates
import FleetHeadOffice
import FleetSite
import NodeConfig
import NodeEnvironment
import Upstream

extension FleetEnvironment {
    /// Connects the inventory and the node's address to the replication among head office nodes.
    mutating func configureReplication(of sites: InventoryStore, _ serving: ServingComponents) {
        inventoryExchange.isEmpty = { sites.isEmpty }
        inventoryExchange.digest = { sites.digest }
        inventoryExchange.exported = { sites.exported }
        inventoryExchange.merge = { try await sites.merge($0) }
        let (configuration, enrollment) = (serving.configuration, serving.enrollment)
        let replicas = configuration.registry.hosted.map(\.replicas) + configuration.go.hosted.map(\.replicas)
        let isReplicated = configuration.bucket.location != nil || !replicas.contains(1)
        failoverOffer = {
            var offer = FailoverOffer()
            (offer.hosted, offer.isReplicated) = (enrollment.hostedNames, isReplicated)
            if configuration.access.settings.limitsSites { offer.limitsSites = true }
            offer.url = try await enrollment.ownURL()
            let host = try offer.url.map { try UpstreamURL(parsing: $0).origin.host }
            offer.isLoopback = HostName.loopback.contains { "\($0)" == host }
            return offer
        }
    }
}

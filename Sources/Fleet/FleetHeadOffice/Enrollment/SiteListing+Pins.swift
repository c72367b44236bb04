import AutoTLS
import Certificates
import FleetModel
import Gossip
import Support

extension SiteListing {
    /// Adds the pin with which clients verify each site's nodes. Their key derives from the site's secret, so the pin is
    /// known before a node has joined. A node that is configured by hand has a key of its own.
    mutating func addPins(from index: InventoryIndex) {
        for (position, site) in sites.enumerated() where site.state != .adopted {
            guard
                let bytes = index.site(named: site.name).flatMap({ Base64URL.decode($0.value.value.secret) }),
                let secret = try? ClusterSecret(bytes: bytes)
            else { continue }
            sites[position].pin = try? TLSDirectory.siteServerKey(secret: secret).publicKey.pin
        }
    }
}

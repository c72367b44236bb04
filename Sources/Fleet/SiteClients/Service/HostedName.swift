import Certificates
import NodeConfig
import Routing

/// The DNS name under which clients pull the head office's hosted images.
struct HostedName {
    /// With its port, as in an image's name.
    let text: String
    let host: HostName

    /// Returns the head office's first name, or nil if it has none that another machine could use.
    init?(_ configuration: NodeConfiguration, _ directory: RegistryDirectory) {
        for text in configuration.siteProfile?.registryHosts ?? directory.hosts.map(\.text) {
            guard let host = HostName.remoteNames(in: [text]).first else { continue }
            self.text = text
            self.host = host
            return
        }
        return nil
    }
}

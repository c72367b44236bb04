import Access
import FleetConfig  // keep
import FleetHeadOffice
import Gossip
import NodeConfig
import NodeEnvironment

extension EnrollmentService {
    convenience init(_ configuration: NodeConfiguration, over parts: FleetParts) {
        let persistent = parts.persistent
        var office = HeadOffice {
            Address(
                url: configuration.secureOrigin.map { "\($0)" },
                fingerprint: configuration.tls == nil
                    ? configuration.tlsDirectory.authority?.fingerprint : nil)
        }
        office.signers = { [own = persistent.nodeKey.id, gossip = persistent.cluster?.gossip] in
            [own] + (gossip?.members ?? []).filter { $0.roles.contains(.rollout) }.map(\.node)
        }
        office.nodeKey = persistent.nodeKey
        office.revocationNumber = { [gossip = persistent.cluster?.gossip] in gossip?.revocationNumber ?? 0 }
        office.registryHosts = configuration.registryHosts
        office.hasUnrestrictedSettings = configuration.fleet.hasUnrestrictedSettings
        office.hostedContent =
            configuration.registry.hosted.map { "oci/\($0.host.text)" }
            + configuration.go.hosted.flatMap(\.modules.patterns).map { "go/\($0.text)" }
        office.defaultScope.mode = configuration.access.settings.limitsSites ? .rollouts : .all
        office.defaultScope.patterns = configuration.access.settings.sitePatterns.map(\.text)
        office.patternComplaint = { [hosts = configuration.registryHosts] pattern in
            guard let host = hosts.first(where: { "\(pattern.text)/".hasPrefix("oci/\($0)/") }) else {
                return configuration.complaint(of: pattern)
            }
            return "name hosted images without \(host), as in oci/site/tools"
        }
        self.init(parts.sites, office: office, logger: persistent.output.logger("fleet"))
    }
}

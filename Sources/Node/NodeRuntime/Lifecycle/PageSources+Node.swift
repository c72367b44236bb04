import Certificates
import FetchPlanning
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import PeerExchange
import PullThrough
import StatusUI
import Support
import ZoneCopies

extension PageSources {
    init(_ configuration: NodeConfiguration, _ persistent: PersistentComponents) {
        self.init()
        registryHost = configuration.registryHosts.first
        zone = persistent.cluster?.gossip.credentials.zone.text
        responseTime = { [meter = persistent.coordinator.meter] in
            meter.estimate(ofServer: $0, .upstream).roundTrip
        }
        siteContents = { [survey = persistent.survey] in survey?.recentItems ?? [] }
        keyPin = {
            guard configuration.tls == nil else { return nil }
            return try? await DataDirectory.threads.get().run {
                try configuration.servedCertificate?.publicKey.pin
            }
        }
    }
}

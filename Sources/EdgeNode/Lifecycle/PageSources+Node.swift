import Certificates
import FetchPlanning
import FleetHeadOffice
import Gossip
import HostedLog
import NodeCluster
import NodeConfig
import NodeEnvironment
import PeerExchange
import PullThrough
import Replication
import StatusUI
import Support
import ZoneCopies

extension PageSources {
    init(_ configuration: NodeConfiguration, _ persistent: PersistentComponents, _ fleet: FleetComponents) {
        self.init()
        registryHost = configuration.registryHosts.first
        zone = persistent.cluster?.gossip.credentials.zone.text
        responseTime = { [meter = persistent.coordinator.meter] in
            meter.estimate(ofServer: $0, .upstream).roundTrip
        }
        rolloutHistory = { [service = fleet.service] in service.history(of: $0) }
        machines = { [service = fleet.service] in service.machines(ofSite: $0) }
        clientNodes = { [service = fleet.service] in
            await service.clientNodesOfCluster(includesOtherZones: false)
        }
        siteContents = { [survey = persistent.survey] in survey?.recentItems ?? [] }
        keyPin = {
            guard configuration.tls == nil else { return nil }
            return try? await DataDirectory.threads.get().run {
                try configuration.servedCertificate?.publicKey.pin
            }
        }
        pushTime = { [hosted = persistent.hosting.content.hosted] repository, reference in
            let key = (try? Digest(parsing: reference)).map { HostedKey.manifest(repository: repository, $0) }
            let record = hosted.read { $0.record(key ?? .tag(repository: repository, reference)) }
            return record.flatMap { $0.value == nil ? nil : $0.pushTime / 1000 }
        }
    }
}

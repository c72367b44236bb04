import FleetHeadOffice
import Glibc
import NodeConfig
import NodeEnvironment
import NodeHealth
import NodeRuntime
import StatusModel
import Support

extension FleetFeature {
    package static func findings(at step: Doctor.Step, of doctor: Doctor) async throws -> [Finding] {
        switch step {
        case .enrollment:
            return try await DataDirectory.threads.get().run { EnrollmentChecks(doctor.saved).local }
        case .access:
            return try await DataDirectory.threads.get().run {
                let dropIns = doctor.file.flatMap { ConfigurationFile.dropInDirectory(of: $0) }
                let isSetUp = dropIns.map { access("\($0)/setup.toml", F_OK) == 0 } ?? false
                return AccessChecks.findings(doctor.configuration, isSetUp: isSetUp)
            }
        case .clientNodes(let client):
            let sites = (try? await client.call(SiteRoutes.list, nil))?.sites ?? []
            return LegacyClientChecks.findings(
                ofSites: sites.filter { $0.acceptsLegacyClients == true }.map(\.name))
        case .runningNode(let client, _):
            guard let fleet = try? await client.fleet() else { return [] }
            return FleetChecks.findings(fleet, doctor.saved)
        case .login: return await EnrollmentChecks(doctor.configuration).login()
        case .stoppedNode, .remoteStorage: return []
        }
    }
}

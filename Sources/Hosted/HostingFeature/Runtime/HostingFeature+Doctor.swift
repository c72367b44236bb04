import NodeConfig
import NodeRuntime
import Problems
import StatusModel
import StatusReport

extension HostingFeature {
    package static func warnings(about configuration: NodeConfiguration) -> [Problem] {
        configuration.hostingWarnings(as: configuration.storedMembership)
    }

    package static func findings(at step: Doctor.Step, of doctor: Doctor) async -> [Finding] {
        switch step {
        case .stoppedNode: HostingChecks.findings(doctor.saved)
        case .runningNode(_, let status): HostingChecks.findings(status.hosted)
        case .remoteStorage: await BucketChecks.findings(doctor.configuration, version: Version.text)
        case .enrollment, .access, .clientNodes, .login: []
        }
    }
}

import AutoTLS
import Certificates
import NodeTrust

/// Root's record of the CA that dockerd trusts for its tunnels (Sources/Node/identity.md). The key is in the node's
/// `DockerProxySettings`.
struct DockerAuthority: Codable, Equatable, Sendable {
    /// PEM.
    private(set) var certificate: String
    /// The hosts that the certificate permits, sorted.
    private var hosts: [HostName]
    /// The machine on which the key was made or first seen. Nil if that has no permanent identity.
    private var machine: MachineIdentity?
    /// Whether release 0.6.0 has made the key, which clones of the machine may therefore have too.
    private var isInherited: Bool
    /// The stamp of dockerd's PID file at the last run.
    var dockerdStamp: String?

    /// Returns the CA that the machine is to have, and the node's settings with its key.
    ///
    /// Other hosts need only another certificate. The node's certificates are valid under both, so no pull fails while
    /// the files change.
    /// - Parameters:
    ///   - saved: the node's settings, or nil if they are missing or damaged.
    ///   - needsInheritedKey: whether dockerd cannot trust another key now.
    static func next(
        after record: DockerAuthority?, saved: DockerProxySettings?, for hosts: [HostName],
        on machine: MachineIdentity?, needsInheritedKey: Bool
    ) throws -> (authority: DockerAuthority, settings: DockerProxySettings) {
        let hosts = Set(hosts).sorted()
        let isInherited = record?.isInherited ?? true
        guard var settings = saved, settings.isKey(of: record?.certificate ?? settings.authorityCertificate),
            record?.isFromAnotherMachine(than: machine) != true, !isInherited || needsInheritedKey
        else {
            let settings = try DockerProxySettings(permitting: hosts)
            let authority = DockerAuthority(
                certificate: settings.authorityCertificate, hosts: hosts, machine: machine, isInherited: false
            )
            return (authority, settings)
        }
        if let record, record.hosts == hosts {
            settings.authorityCertificate = record.certificate
        } else {
            try settings.permit(hosts)
        }
        let authority = DockerAuthority(
            certificate: settings.authorityCertificate, hosts: hosts, machine: record?.machine ?? machine,
            isInherited: isInherited)
        return (authority, settings)
    }

    private func isFromAnotherMachine(than current: MachineIdentity?) -> Bool {
        guard let machine, let current else { return false }
        return !machine.matches(current)
    }
}

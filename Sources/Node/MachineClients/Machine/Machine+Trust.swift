import Certificates
import NodeConfig
import Upstream

// Finds the servers and CAs that the machine's clients know.

extension Machine {
    /// The system's CAs on Debian and on RHEL.
    private static let systemAuthorities = [
        "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
    ]
    private static let localAddresses = NetworkInterfaces.addresses.compactMap { NetworkAddress($0) }

    /// Whether a server is this machine's node or its mirror port.
    func isNode(_ origin: UpstreamOrigin) -> Bool {
        let ports = [mirror.port, Self.socketMirror.port, facts.nodeAddress?.port]
        return ports.contains(origin.port) && origin.isLocal(among: Self.localAddresses)
    }

    /// Returns the certificates in a file, each as PEM. An unreadable file has none.
    func certificates(in path: String) -> [String] {
        Certificate.all(pem: (try? text(path)) ?? "").map(\.pem)
    }

    /// Returns the CAs that `SSL_CERT_FILE` and `SSL_CERT_DIR` add to the system's, each as PEM.
    func addedAuthorities(file: String?, directories: String?) throws(SettingsError) -> [String] {
        var paths = file.map { [$0] } ?? []
        for directory in (directories ?? "").split(separator: ":") {
            paths += try files(in: String(directory), suffix: "")
        }
        let system = paths.isEmpty ? [] : Self.systemAuthorities.flatMap(certificates)
        return Set(paths.flatMap(certificates)).subtracting(system).sorted()
    }
}

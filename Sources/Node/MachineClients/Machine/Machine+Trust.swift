import Certificates
import Glibc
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

    /// Whether a user other than root can change a file or directory, or replace a directory above it. Below a root
    /// directory, the caller stands for root.
    func isOpenToUsers(_ path: String) -> Bool {
        let owners = root.isLive ? [0] : [0, geteuid()]
        let groups = root.isLive ? [0] : [0, getegid()]
        let resolved = String(root.locate(path).dropFirst(root.prefix.count))
        return [path, resolved].contains { path in
            let names = path.split(separator: "/")
            return names.indices.contains { last in
                guard let status = root.status(of: "/" + names[...last].joined(separator: "/")) else {
                    return false
                }
                let isShared =
                    status.st_mode & S_IWOTH != 0
                    || status.st_mode & S_IWGRP != 0 && !groups.contains(status.st_gid)
                // In a directory such as /tmp, nobody can replace root's entries. A link to /dev/null masks a file.
                let isProtected =
                    last < names.count - 1 && status.st_mode & S_ISVTX != 0
                    || status.st_mode & S_IFMT == S_IFCHR
                return !owners.contains(status.st_uid) || isShared && !isProtected
            }
        }
    }

    /// Returns the files of `SSL_CERT_FILE` and `SSL_CERT_DIR`, and the files and directories that are left out because
    /// other users than root can change them.
    func authorityFiles(file: String?, directories: String?) throws(SettingsError) -> (
        used: [String], ignored: [String]
    ) {
        var paths = file.map { [$0] } ?? []
        for directory in (directories ?? "").split(separator: ":").map(String.init) {
            paths += isOpenToUsers(directory) ? [directory] : try files(in: directory, suffix: "")
        }
        let ignored = paths.filter(isOpenToUsers)
        return (paths.filter { !ignored.contains($0) }, ignored)
    }

    /// Returns the CAs that `SSL_CERT_FILE` and `SSL_CERT_DIR` add to the system's, each as PEM.
    func addedAuthorities(file: String?, directories: String?) throws(SettingsError) -> [String] {
        let paths = try authorityFiles(file: file, directories: directories).used
        let system = paths.isEmpty ? [] : Self.systemAuthorities.flatMap(certificates)
        return Set(paths.flatMap(certificates)).subtracting(system).sorted()
    }
}

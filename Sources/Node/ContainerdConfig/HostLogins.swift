import Access
import NodeConfig
import Problems
import Support

/// The registry logins in containerd's configuration and in its `hosts.toml` files (docs/kubernetes.md).
struct HostLogins {
    /// A directory in the hosts directory.
    private struct Directory {
        /// Nil for `_default`.
        let registry: String?
        /// Its `hosts.toml` without links, which several directories may share.
        let file: String
        /// The settings of each server that containerd contacts for the registry, in order.
        var servers: [(name: String, table: [String: TOMLNode])] = []
    }

    /// Bounds the length of the header.
    private static let limit = 64

    private(set) var all: [ContainerdLogin] = []
    private(set) var problems: [Problem] = []
    private var directories: [Directory] = []

    init() {}

    /// Reads the files, which blocks.
    /// - Parameters:
    ///   - mirrors: the node's own addresses, whose logins containerd sends by itself.
    ///   - previous: the logins of the last pass, whose proofs are not computed again.
    init(_ config: DaemonConfig, hostsDirectory: String, mirrors: [MirrorEndpoint], previous: HostLogins) {
        let names = Set((try? HostFiles.subdirectories(of: hostsDirectory)) ?? []).union(["_default"])
        directories = names.sorted().map { Self.directory($0, in: hostsDirectory) }
        var found: [(server: String, registry: String?, secret: ContainerdLogin.Secret)] = []
        for directory in directories {
            for (server, table) in directory.servers {
                guard let secret = LoginSyntax.secret(ofHeaderIn: table) else { continue }
                found.append((server, directory.registry, secret))
            }
        }
        // The first login for a server applies, and containerd prefers none of Docker Hub's aliases to its server.
        let keys = config.logins.keys.sorted()
        let hub = LoginSyntax.dockerHubServer
        for key in keys.filter({ $0 == hub }) + keys.filter({ $0 != hub }) {
            guard let server = LoginSyntax.server(key) else { continue }
            do {
                guard let secret = try LoginSyntax.secret(ofAuth: config.logins[key] ?? [:]) else { continue }
                found.append((server, nil, secret))
            } catch {
                problems.append(
                    Problem(
                        .containerdLoginInvalid, subject: server, ["file": config.path, "reason": "\(error)"])
                )
            }
        }
        found.removeAll { login in mirrors.contains { $0.origin.authority == login.server } }
        if found.count > Self.limit {
            problems.append(
                Problem(.containerdLoginsOmitted, ["limit": "\(Self.limit)", "count": "\(found.count)"]))
        }
        for (server, registry, secret) in found.prefix(Self.limit) {
            let known = previous.all.first {
                $0.server == server && $0.registry == registry && $0.secret == secret
            }
            if let login = known ?? ContainerdLogin(server: server, registry: registry, secret: secret) {
                all.append(login)
            } else {
                problems.append(Problem(.containerdLoginUnhashed, subject: server))
            }
        }
    }

    /// Returns the proofs of the logins that containerd uses for the registries of a `hosts.toml`.
    func proofs(for file: String) -> [String] {
        let path = HostFiles.resolved(file)
        let users = directories.filter { $0.file == path }
        return Set(all.filter { login in users.contains { applies(login, to: $0) } }.map(\.proof)).sorted()
    }

    private func applies(_ login: ContainerdLogin, to directory: Directory) -> Bool {
        guard login.registry == nil else { return login.registry == directory.registry }
        if directory.servers.contains(where: { $0.name == login.server }) { return true }
        let registry = login.server == LoginSyntax.dockerHubServer ? "docker.io" : login.server
        return directory.registry == nil && !directories.contains { $0.registry == registry }
    }

    private static func directory(_ name: String, in root: String) -> Directory {
        let file = "\(root)/\(name)/hosts.toml"
        var directory = Directory(
            registry: LoginSyntax.registry(ofDirectory: name), file: HostFiles.resolved(file))
        // `HostsDirectory` reports invalid files.
        let settings = (try? TOMLNode(bytes: HostsFile(HostFiles.read(file) ?? []).original))?.members ?? [:]
        let hosts = (settings["host"]?.members ?? [:]).sorted {
            ($0.value.line ?? 0, $0.key) < ($1.value.line ?? 0, $1.key)
        }
        var tables = hosts.map { (address: $0.key, table: $0.value.members) }
        let server = settings["server"]?.stringValue.flatMap { $0.isEmpty ? nil : $0 }
        if let address = server ?? directory.registry { tables.append((address, settings)) }
        directory.servers = tables.compactMap { address, table in
            LoginSyntax.server(address).map { ($0, table) }
        }
        return directory
    }
}

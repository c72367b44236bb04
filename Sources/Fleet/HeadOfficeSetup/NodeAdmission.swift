import AutoTLS
import Certificates
import Glibc
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import Support

/// Everything that a new head office node gets for its token (Sources/Fleet/wire-formats.md). It contains secrets.
package struct NodeAdmission: Codable, Sendable {
    package struct Request: Codable, Sendable {
        let key: String
        /// The token's secret in a `SignedEnvelope` of the new node, in base64url.
        let signedToken: String

        package init(secret: String, key: NodeKey) {
            self.key = "\(key.id)"
            signedToken = Base64URL.encode(
                SignedEnvelope.sign(Array((Self.context + secret).utf8), with: key))
        }

        private static let context = "edgenode-office-join-v1\n"

        /// Nil unless the signature is valid.
        var secret: String? {
            guard let node = try? NodeID(parsing: key), let bytes = Base64URL.decode(signedToken) else {
                return nil
            }
            let envelope = SignedEnvelope(bytes)
            guard envelope.body.starts(with: Self.context.utf8), envelope.isSigned(by: node) else {
                return nil
            }
            return String(decoding: envelope.body.dropFirst(Self.context.utf8.count), as: UTF8.self)
        }
    }

    package static let path = "/api/v1/head-office/join"
    package static let roles: Roles = [.private, .rollout, .issuer]

    /// The new node's own name, followed by the DNS names of the first node, so that it can take those over.
    let names: [String]
    let port: Int
    let registryHosts: [String]
    /// The first node's conf.d/setup.toml.
    let settings: String
    let clusterToken: String
    /// The file `cluster/root.key`, in base64url.
    let rootKey: String
    /// Nil if the first node has the operator's own certificate.
    let authority: SharedAuthority?

    /// Blocks.
    init(for host: String, settingsFile: String, configuration: NodeConfiguration, key: NodeKey) throws {
        let cluster = ClusterDirectory(DataDirectory(configuration.node.dataDirectory))
        let ownNames = configuration.https.names.filter { !$0.isAddress }.map(\.description)
        names = [host] + ownNames.filter { $0 != host }
        port = configuration.node.listen.first?.port ?? ListenAddress.standard.port
        registryHosts = configuration.registryHosts
        settings = try TextFile(settingsFile).text
        let own = ClusterAddresses(configuration.cluster)
        let listed = own.forToken(nil)
        let addresses =
            listed + own.own().map(\.description).filter { !listed.contains($0) }
            + ownNames.prefix(1).map { "\($0):\(configuration.cluster.listen.port)" }
        clusterToken = try ClusterEnrollment(folder: cluster, key: key).invite(
            seeds: addresses.map { ClusterSeed(address: $0, node: key.id) },
            zone: try ClusterMembership.read(cluster.membership).certificate.zone, roles: Self.roles,
            valid: 86_400
        ).text
        rootKey = Base64URL.encode(try PrivateFile.read(cluster.rootKey, limit: 4096))
        authority = try configuration.tlsDirectory.sharedAuthority()
    }

    /// Returns the new node's conf.d/setup.toml, without the settings that describe the first machine.
    /// - Parameter local: the new node's configuration so far.
    package func settings(over local: NodeConfiguration.Parsed) throws -> String {
        var document = try EditableTOML(settings, file: "the first node's setup.toml")
        let machineKeys = [
            "node": ["name", "data_dir"], "cluster": ["listen", "advertise"],
            "tls": ["certificate_file", "private_key_file"],
        ]
        for (table, keys) in machineKeys {
            for key in keys { try document.set(key, to: nil, in: .init(table)) }
        }
        let listen = ListenAddress(trusted: ClusterSettings.everywhere(), port: port)
        try document.set(
            "listen", to: local.isSet(["node", "listen"]) ? nil : .strings(["\(listen)"]), in: .init("node"))
        try document.set("names", to: .strings(names), in: .init("tls"))
        if !registryHosts.isEmpty {
            try document.set("hosts", to: .strings(registryHosts), in: .init("registry"))
        }
        return document.text
    }

    /// Saves the keys and joins the cluster. It can be repeated after an interruption. Blocks.
    /// - Parameter writeSettings: runs after the checks, and before anything else is changed.
    package func install(on configuration: NodeConfiguration, key: NodeKey, writeSettings: () throws -> Void)
        throws
    {
        let cluster = ClusterDirectory(DataDirectory(configuration.node.dataDirectory))
        let token = try ClusterToken(parsing: clusterToken)
        let root = try? ClusterMembership.read(cluster.membership).root
        guard root ?? token.root == token.root else {
            throw CommandFailure(
                .cannotCreate, "this node is a member of another cluster. " + cluster.leaving("join this one")
            )
        }
        guard authority != nil || configuration.tls != nil else {
            throw CommandFailure(
                .configuration,
                "the head office uses your own certificate; set tls.certificate_file and tls.private_key_file here too, and repeat the command"
            )
        }
        try writeSettings()
        if let authority { try configuration.tlsDirectory.install(authority) }
        try cluster.create()
        try PrivateFile.write(Base64URL.decode(rootKey) ?? [], to: cluster.rootKey)
        if root == nil { try ClusterEnrollment(folder: cluster, key: key).join(token) }
    }
}

extension ClusterDirectory {
    /// Blocks.
    package func revokedKeys() throws -> [String] { try readRevocations()?.keys.map(\.description) ?? [] }
}

import FoundationEssentials
import Gossip
import Support

/// The contents of the Kubernetes Secret with which pods certify themselves (Sources/Node/state-formats.md).
struct SharedClusterKeys: Sendable {
    private static let keyHeader = "edgenode-key-v1"

    /// The first root, which identifies the cluster.
    let root: NodeID
    let keyring: ClusterKeyring
    let rootKey: NodeKey
    let zone: Zone
    /// Whether a pod created the cluster, rather than `edgenode cluster init`.
    let isGenerated: Bool
    /// Whether the pods' certificates have `Roles.trustedInZone`.
    let grantsTrust: Bool
    /// The `data` field of the Secret.
    let data: [String: Data]

    init(data: [String: Data]) throws {
        func text(_ name: String) -> String { String(decoding: data[name] ?? Data(), as: UTF8.self) }
        let lines = text("root.key").split(whereSeparator: \.isWhitespace)
        guard lines.count == 2, lines[0] == Self.keyHeader, let seed = Hex.decode(String(lines[1])),
            let rootKey = try NodeKey(seedBytes: seed),
            let secret = try ClusterSecret(bytes: Array(data["secret"] ?? Data()))
        else { throw WireError.malformed("root.key or secret") }
        root = try NodeID(parsing: text("root"))
        var keyring = ClusterKeyring(root: root, secret: secret)
        try keyring.append(steps: Array(data["rotations"] ?? Data()))
        guard keyring.roots?.current == rootKey.id else { throw WireError.malformed("root.key") }
        (self.keyring, self.rootKey, self.data) = (keyring, rootKey, data)
        (zone, isGenerated) = (try Zone(text("zone")), text("generated") == "true")
        // The entry names its cluster, because an earlier release leaves it in place when it replaces the keys.
        grantsTrust = text("trusted") == text("root")
    }

    private init(
        root: NodeID, keyring: ClusterKeyring, keyFile: [UInt8], zone: Zone, isGenerated: Bool,
        grantsTrust: Bool
    ) throws {
        try self.init(data: [
            "root": Data("\(root)".utf8), "root.key": Data(keyFile),
            "secret": keyring.secrets[0].withBytes { Data($0) }, "rotations": Data(keyring.steps),
            "zone": Data(zone.text.utf8), "generated": Data("\(isGenerated)".utf8),
            "trusted": Data((grantsTrust ? "\(root)" : "none").utf8),
        ])
    }

    /// Reads a member's keys, and throws unless it has the current root key. Blocks.
    init(_ files: ClusterDirectory, _ membership: ClusterMembership) throws {
        let keyring = try files.readKeyring(root: membership.root)
        // Completes an interrupted rotation.
        _ = try files.loadRootKey(keyring.roots?.current)
        try self.init(
            root: membership.root, keyring: keyring,
            keyFile: try PrivateFile.read(files.rootKey, limit: 1024),
            zone: membership.certificate.zone, isGenerated: files.isGenerated,
            grantsTrust: membership.certificate.roles.contains(.trustedInZone))
    }

    static func generate() throws -> SharedClusterKeys {
        let seed = Blake2b.random(32)
        guard let root = try NodeKey(seedBytes: seed)?.id else { throw WireError.truncated }
        return try SharedClusterKeys(
            root: root, keyring: ClusterKeyring(root: root, secret: try ClusterSecret.generate()),
            keyFile: Array("\(keyHeader)\n\(Hex.encode(seed))\n".utf8), zone: .standard, isGenerated: true,
            grantsTrust: true)
    }

    /// Returns a token for this node. All members of a generated cluster have the root key, so requiring a second
    /// member to confirm a tag would protect nothing.
    func token(for enrollment: ClusterEnrollment, isHeadOffice: Bool) throws -> ClusterToken {
        var roles: Roles = isGenerated ? [.private, .resolver] : .private
        if grantsTrust { roles.insert(.trustedInZone) }
        if isHeadOffice { roles.formUnion([.rollout, .issuer]) }
        var token = try enrollment.invitation(
            root: rootKey, first: root, secret: keyring.secrets[0], seeds: [], zone: zone,
            roles: roles, valid: 3600)
        token.rotations = keyring.steps
        return token
    }

    /// Copies the root key of a generated cluster to a member, unless that has the same or a newer one. Blocks.
    func installRootKey(in files: ClusterDirectory) throws {
        guard isGenerated else { return }
        if !files.isGenerated { try PrivateFile.write([], to: files.generatedMarker) }
        let retired = ([root] + (keyring.roots?.rotations.map(\.root) ?? [])).dropLast()
        if let own = try? NodeKeyFile.load(from: files.rootKey), !retired.contains(own.id) { return }
        try PrivateFile.write(data["root.key"] ?? Data(), to: files.rootKey)
    }
}

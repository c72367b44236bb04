import FoundationEssentials
import Glibc
import Gossip
import NodeEnvironment
import NodeTrust
import Support

/// The logic of the commands that create a cluster, invite nodes and join, without terminal I/O.
package struct ClusterEnrollment: Sendable {
    package let folder: ClusterDirectory
    package let key: NodeKey
    package var now: @Sendable () -> Date = { max(Date(), TrustedClock.build) }

    package init(folder: ClusterDirectory, key: NodeKey) {
        (self.folder, self.key) = (folder, key)
    }

    /// The lifetime of a certificate in seconds.
    package static let certificateLife = NodeCertificate.lifetime

    /// Creates the root key and the cluster secret, and makes this node the first member, which its zone trusts.
    package func makeCluster(zone: Zone, roles: Roles) throws(CommandFailure) -> ClusterID {
        guard !folder.isJoined else {
            throw CommandFailure(
                .cannotCreate,
                "this node is already in a cluster; restart it if it was running when it joined. "
                    + "If the cluster's root key is lost, --replace moves this node and its content to a new cluster. "
                    + folder.leaving("create another cluster"))
        }
        guard access(folder.rootKey, F_OK) != 0 else {
            throw CommandFailure(
                .cannotCreate, "\(rootKeyWithoutMembership). " + folder.leaving("create another cluster"))
        }
        let token = try createKeys(zone: zone, roles: roles)
        do {
            try StoreOwnerRecord.noteCreation(ofCluster: "\(ClusterID(root: token.root))", in: folder.data)
        } catch {
            unlink(folder.rootKey)
            throw CommandFailure(.cannotCreate, "\(error)")
        }
        try accept(token)
        return ClusterID(root: token.root)
    }

    /// The root key alone does not make a member, because handshakes also need the cluster's secret.
    private var rootKeyWithoutMembership: String {
        "this node has a root key, but is not a member of its cluster; copy \(folder.rootKey) to a member, run "
            + "`edgenode cluster invite` there, and join with the token here"
    }

    /// Saves the root key of a new cluster, and returns the token of its first member.
    func createKeys(zone: Zone, roles: Roles) throws(CommandFailure) -> ClusterToken {
        try folder.create()
        let root: NodeKey
        do { root = try NodeKeyFile.create(at: folder.rootKey) } catch {
            throw CommandFailure(.cannotCreate, "\(error)")
        }
        let secret: ClusterSecret
        do { secret = try ClusterSecret.generate() } catch { throw CommandFailure(.unavailable, "\(error)") }
        return try invitation(
            root: root, first: root.id, secret: secret, seeds: [], zone: zone,
            roles: roles.union(.trustedInZone), valid: 3600)
    }

    /// Creates a join token for one node, or for many. It passes on this node's `trustedInZone`, unless `roles`
    /// withholds that, so a cluster that has never granted it does not begin to.
    /// - Parameter valid: the number of seconds for which the token can be used.
    package func invite(
        seeds: [ClusterSeed], zone: Zone, roles: Roles, valid: Double, isForMany: Bool = false
    ) throws(CommandFailure) -> ClusterToken {
        let (root, first) = try rootKey()
        var roles = roles
        if !roles.contains(.untrustedInZone), let own = try? ClusterMembership.read(folder.membership) {
            roles.formUnion(own.certificate.roles.intersection(.trustedInZone))
        }
        var token = try invitation(
            root: root, first: first, secret: try folder.readSecret(), seeds: seeds, zone: zone, roles: roles,
            valid: valid,
            isForMany: isForMany)
        token.rotations = try folder.readKeyring(root: first).steps
        return token
    }

    func invitation(
        root: NodeKey, first: NodeID, secret: ClusterSecret, seeds: [ClusterSeed], zone: Zone, roles: Roles,
        valid: Double,
        isForMany: Bool = false
    ) throws(CommandFailure) -> ClusterToken {
        let seed = Blake2b.random(32)
        let oneTime = try key(seed)
        let now = now()
        let deadline = now.addingTimeInterval(valid)
        let invitation = InvitationCertificate(
            cluster: ClusterID(root: first), key: oneTime.id,
            serial: isForMany ? .shared(until: deadline) : .random(), zone: zone, roles: roles,
            issued: now, joinBy: isForMany ? InvitationCertificate.never : deadline,
            expires: now.addingTimeInterval(Self.certificateLife), root: root)
        return ClusterToken(
            root: first, secret: secret, seeds: seeds, keySeed: seed, invitation: invitation)
    }

    /// Issues a new certificate with different roles for a member, which restarts its membership period. The
    /// serial is kept, so that revoking the member's original token still removes the member.
    package func renew(_ certificate: NodeCertificate, roles: Roles) throws(CommandFailure) -> NodeCertificate
    {
        let (root, first) = try rootKey()
        guard ClusterID(root: first) == certificate.cluster else {
            throw CommandFailure(.usage, "\(folder.rootKey) is the root key of another cluster")
        }
        // The newer certificate wins, so this one must be newer even if the first was issued with a wrong
        // clock.
        let issued = max(now(), certificate.invitation.issued.addingTimeInterval(1))
        return try reissue(certificate, roles: roles, issued: issued, root: root)
    }

    /// Whether a certificate with this end has passed half of its life.
    func isDueForRenewal(_ end: Date) -> Bool { end.timeIntervalSince(now()) < Self.certificateLife / 2 }

    /// Issues a certificate that only restarts the membership period. It is dated just after the one that it replaces, so
    /// it cannot undo a change of roles that this node has missed. `isAutomaticRenewal` relies on that date.
    func extend(_ certificate: NodeCertificate, root: NodeKey) throws(CommandFailure) -> NodeCertificate {
        let issued = certificate.invitation.issued.addingTimeInterval(1)
        return try reissue(certificate, roles: certificate.roles, issued: issued, root: root)
    }

    private func reissue(_ certificate: NodeCertificate, roles: Roles, issued: Date, root: NodeKey)
        throws(CommandFailure) -> NodeCertificate
    {
        let oneTime = try key(Blake2b.random(32))
        let invitation = InvitationCertificate(
            cluster: certificate.cluster, key: oneTime.id, serial: certificate.serial, zone: certificate.zone,
            roles: roles, issued: issued, joinBy: issued,
            expires: max(now(), issued).addingTimeInterval(Self.certificateLife), root: root)
        return NodeCertificate(invitation: invitation, node: certificate.node, joined: issued, key: oneTime)
    }

    /// Makes this node a member without contacting any other node.
    package func join(_ token: ClusterToken) throws(CommandFailure) {
        guard !folder.isJoined || folder.setAsideDamagedFiles() else {
            throw CommandFailure(
                .cannotCreate,
                "this node is already in a cluster; restart it if it was running when it joined. "
                    + "If it is the token's cluster, --if-missing accepts that. "
                    + "If the token's cluster replaces it, --replace moves this node and its content there. "
                    + folder.leaving("join another cluster, or this one again")
                    + "\nIf this node's key was revoked, also delete node.key in its data directory.")
        }
        try folder.create()
        try accept(token)
    }

    func accept(_ token: ClusterToken) throws(CommandFailure) {
        try token.checkDeadline(now: now())
        do {
            let oneTime = try key(token.keySeed)
            let certificate = NodeCertificate(
                invitation: token.invitation, node: key.id, joined: now(), key: oneTime)
            // Rejects a token whose parts do not match.
            _ = try ClusterCredentials(
                key: key, keyring: token.keyring, root: token.root, certificate: certificate)
            try folder.write(token.keyring)
            try folder.write(token.secret)
            try ClusterMembership(root: token.root, certificate: certificate, seeds: token.seeds)
                .write(to: folder.membership)
        } catch let refusal as TrustError {
            throw CommandFailure(.badData, "the token was rejected: \(refusal)")
        } catch let failure as CommandFailure {
            throw failure
        } catch {
            throw CommandFailure(.badData, "invalid token: \(error)")
        }
    }

    private func key(_ seed: [UInt8]) throws(CommandFailure) -> NodeKey {
        do {
            guard let key = try NodeKey(seedBytes: seed) else {
                throw CommandFailure(
                    .badData,
                    "invalid token: its key has the wrong length; create a new token with `edgenode cluster invite`"
                )
            }
            return key
        } catch let failure as CommandFailure {
            throw failure
        } catch {
            throw CommandFailure(.unavailable, "\(error)")
        }
    }

    /// Returns the serial of a token's invitation.
    /// - Throws: `CommandFailure.usage` if the token belongs to another cluster.
    package func serial(of token: ClusterToken) throws(CommandFailure) -> InvitationSerial {
        guard try rootKey().first == token.root else {
            throw CommandFailure(
                .usage,
                "the token belongs to another cluster (\(ClusterID(root: token.root))); revoke it there")
        }
        return token.invitation.serial
    }

    /// Returns the ID of a client token, which is revoked like the serial of an invitation.
    /// - Throws: `CommandFailure.usage` if the token belongs to a site or to another cluster.
    package func serial(of token: ClientToken) throws(CommandFailure) -> InvitationSerial {
        let root = try rootKey().first
        let legacyTags = try folder.readKeyring(root: root).secrets.map {
            LegacyClientAuthority(secret: $0).tag
        }
        guard token.signed?.root == root || token.legacy.map({ legacyTags.contains($0.tag) }) == true,
            let id = token.id
        else {
            throw CommandFailure(
                .usage,
                "the client token belongs to a site or to another cluster; revoke it where it was created")
        }
        return id
    }

    /// Adds serials or a key to the revocation list, signs the list with the root key and saves it.
    package func revoke(serials: [InvitationSerial], node: NodeID?) throws(CommandFailure) -> RevocationList {
        let (root, first) = try rootKey()
        let last = try folder.readRevocations()
        let list = RevocationList(
            cluster: ClusterID(root: first), number: (last?.number ?? 0) + 1, issued: now(),
            serials: Set(last?.serials ?? []).union(serials),
            keys: Set(last?.keys ?? []).union(node.map { [$0] } ?? []), root: root)
        try folder.write(list)
        return list
    }

    /// Whether this node has the current root key of its cluster.
    /// - Throws: the cause if there is a key file that may be the current key, but cannot be used.
    package func hasRootKey() throws(CommandFailure) -> Bool {
        do throws(CommandFailure) {
            _ = try rootKey()
            return true
        } catch {
            if folder.isRootKeyAbsent { return false }
            guard let found = try? NodeKeyFile.load(from: folder.rootKey),
                let membership = try? ClusterMembership.read(folder.membership),
                let keyring = try? folder.readKeyring(root: membership.root),
                keyring.roots?.current != found.id
            else { throw error }
            return false
        }
    }

    /// Returns the current root key, and the first root, which identifies the cluster.
    private func rootKey() throws(CommandFailure) -> (key: NodeKey, first: NodeID) {
        guard let first = try? ClusterMembership.read(folder.membership).root else {
            let key = try folder.loadRootKey(nil)
            guard folder.isJoined else { throw CommandFailure(.noInput, rootKeyWithoutMembership) }
            return (key, key.id)
        }
        return (try folder.loadRootKey(try folder.readKeyring(root: first).roots?.current), first)
    }
}

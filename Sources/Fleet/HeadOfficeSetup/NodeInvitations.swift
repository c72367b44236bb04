import FleetHeadOffice
import FleetModel
import Glibc
import NodeEnvironment
import NodeTrust
import Support

/// The tokens for further head office nodes, in `head-office.json` (Sources/Fleet/state-formats.md).
///
/// The file is neither replicated nor backed up, so no merge or restore can bring back a used or revoked token.
package struct NodeInvitations: Codable, Sendable, Equatable {
    package struct Invitation: Codable, Sendable, Equatable {
        /// The DNS name or address of the new node.
        let host: String
        /// Seconds since 1970.
        package let expires: Int
        /// The absolute path of the setup.toml that the new node gets.
        let settingsFile: String
        /// The key of the node that has joined as `host`. No other node can use the token.
        package var node: String?
        var revoked = false
    }

    /// An invitation as release 0.5.0 stores it.
    private struct UnhashedInvitation: Codable, Sendable, Equatable {
        let secret: String
        let expires: Int
        let settingsFile: String
        let node: String?
    }

    struct Refusal: Error, CustomStringConvertible {
        /// Nil if the token is unknown.
        let host: String?
        let description: String
    }

    /// By host. It is written empty, because release 0.5.0 requires the field.
    private var invitations: [String: UnhashedInvitation] = [:]
    /// By the hash of the secret.
    private var tokens: [String: Invitation]?
    /// The hash of the secret with which this node has joined.
    package var joinedWith: String?

    /// Creates a token for a host, and revokes the host's unused ones. If a node has joined as that host and is not
    /// revoked, the token admits only that node, and its secret is tagged with the node's key.
    package mutating func invite(
        _ host: String, settingsFile: String, revoked: [String], now: Int, lifetime: Int
    ) -> (invitation: Invitation, secret: String) {
        let earlier = tokens.orEmpty.filter { $0.value.host == host }
        let node = earlier.values.compactMap(\.node).first { !revoked.contains($0) }
        for (hash, var invitation) in earlier {
            if invitation.node == nil { invitation.revoked = true }
            tokens?[hash] = now < invitation.expires ? invitation : nil
        }
        let secret = SiteToken.randomSecret(siteID: node)
        let invitation = Invitation(
            host: host, expires: now + lifetime, settingsFile: settingsFile, node: node)
        tokens.orEmpty[SiteToken.hash(of: secret)] = invitation
        return (invitation, secret)
    }

    /// Binds a token to the first node that presents it. That node may repeat its request until the token expires.
    mutating func redeem(_ secret: String, by node: String, revoked: [String], now: Int) throws(Refusal)
        -> Invitation
    {
        let hash = SiteToken.hash(of: secret)
        guard let invitation = tokens?[hash] else {
            throw Refusal(
                host: nil, description: "the token is unknown; create one with: edgenode setup --add-node")
        }
        let host = invitation.host
        guard !revoked.contains(node) else {
            throw Refusal(
                host: host, description: "this node's key was revoked; join with an empty data directory")
        }
        let again = "edgenode setup --add-node \(host)"
        if let other = invitation.node, other != node {
            throw Refusal(
                host: host,
                description:
                    "another machine has used the token; to replace it, run: edgenode cluster revoke \(other) && \(again)"
            )
        }
        guard !invitation.revoked else {
            throw Refusal(
                host: host,
                description: "the token was revoked, or replaced by a later one; for a new one, run: \(again)"
            )
        }
        guard now < invitation.expires else {
            throw Refusal(host: host, description: "the token has expired; for a new one, run: \(again)")
        }
        tokens?[hash]?.node = node
        return invitation
    }

    /// Returns the tokens that can still admit a new machine.
    func pending(now: Int) -> [SiteListing.Token] {
        tokens.orEmpty.filter { $0.value.node == nil && !$0.value.revoked && now < $0.value.expires }.map {
            SiteListing.Token(hash: $0.key, headOfficeNode: $0.value.host, expires: Int64($0.value.expires))
        }
    }

    /// Returns nil if no token has this ID.
    mutating func revoke(id: String) -> NodeTokenRevocation? {
        let found = tokens.orEmpty.first { SiteListing.Token.id(hash: $0.key) == id }
        guard let (hash, invitation) = found else { return nil }
        tokens?[hash]?.revoked = true
        return NodeTokenRevocation(changed: !invitation.revoked, joinedNode: invitation.node)
    }

    /// The same tokens, with the hashes of the secrets that release 0.5.0 has stored.
    private var hashed: NodeInvitations {
        var next = self
        for (host, old) in invitations {
            next.tokens.orEmpty[SiteToken.hash(of: old.secret)] = Invitation(
                host: host, expires: old.expires, settingsFile: old.settingsFile, node: old.node)
        }
        next.invitations = [:]
        return next
    }
}

/// These functions block.
extension NodeInvitations {
    static func path(in data: DataDirectory) -> String { data.path + "/head-office.json" }

    package static func read(in data: DataDirectory) throws -> NodeInvitations { try stored(in: data).hashed }

    /// Changes the file under a lock, because commands and the running node both write it.
    package static func change<Value>(
        in data: DataDirectory, _ body: (inout NodeInvitations) throws -> Value
    ) throws -> Value {
        let descriptor = open(data.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0, flock(descriptor, LOCK_EX) == 0 else {
            throw CommandFailure(.cannotCreate, "cannot lock \(data.path): \(ErrorMessage.system(errno))")
        }
        defer {
            // A child process may have inherited the descriptor, so closing it is not enough.
            flock(descriptor, LOCK_UN)
            close(descriptor)
        }
        let before = try stored(in: data)
        var next = before.hashed
        let value = try body(&next)
        if next != before { try StateFile(path(in: data)).write(try JSONCoding.encode(next)) }
        return value
    }

    /// Rewrites a file of release 0.5.0 without its secrets.
    static func hashSecrets(in data: DataDirectory) throws {
        guard try !stored(in: data).invitations.isEmpty else { return }
        try change(in: data) { _ in }
    }

    private static func stored(in data: DataDirectory) throws -> NodeInvitations {
        guard let bytes = try StateFile(path(in: data)).read() else { return NodeInvitations() }
        guard let saved = try? JSONCoding.decode(Self.self, from: bytes) else {
            throw CommandFailure(.badData, "\(path(in: data)) is corrupt; remove it, and create a new token")
        }
        return saved
    }
}

import FleetModel
import Glibc
import Gossip
import NodeEnvironment
import Support

/// The tokens for further head office nodes, in `head-office.json` (Sources/ChunkStore/store-format.md).
package struct NodeInvitations: Codable, Sendable, Equatable {
    package struct Invitation: Codable, Sendable, Equatable {
        package let secret: String
        /// Seconds since 1970.
        package let expires: Int
        /// The absolute path of the setup.toml that the new node gets.
        let settingsFile: String
        /// The key of the node that has used the token.
        package var node: String?
    }

    struct Refusal: Error, CustomStringConvertible {
        /// Nil if the token is unknown.
        let host: String?
        let description: String
    }

    /// By the DNS name or address of the new node.
    package private(set) var invitations: [String: Invitation] = [:]
    /// The hash of the secret with which this node has joined.
    package var joinedWith: String?

    /// Returns the invitation for a host. It is new unless the previous one is unexpired, or was used by a node that
    /// is not revoked.
    package mutating func invite(
        _ host: String, settingsFile: String, revoked: [String], now: Int, lifetime: Int
    ) -> (invitation: Invitation, isNew: Bool) {
        if let known = invitations[host], known.node.map({ !revoked.contains($0) }) ?? (now < known.expires) {
            return (known, false)
        }
        let invitation = Invitation(
            secret: Base64URL.encode(Blake2b.random(24)), expires: now + lifetime, settingsFile: settingsFile)
        invitations[host] = invitation
        return (invitation, true)
    }

    /// Binds a token to the first node that presents it. That node may repeat its request until the token expires.
    mutating func redeem(_ secret: String, by node: String, revoked: [String], now: Int) throws(Refusal)
        -> (host: String, invitation: Invitation)
    {
        let hash = SiteToken.hash(of: secret)
        guard let (host, invitation) = invitations.first(where: { SiteToken.hash(of: $1.secret) == hash })
        else {
            throw Refusal(
                host: nil, description: "the token is unknown; create one with: edgenode setup --add-node")
        }
        guard !revoked.contains(node) else {
            throw Refusal(
                host: host, description: "this node's key was revoked; join with an empty data directory")
        }
        let again = "edgenode setup --add-node \(host)"
        let remedy = invitation.node.map { "edgenode cluster revoke \($0) && \(again)" } ?? again
        guard invitation.node ?? node == node else {
            throw Refusal(
                host: host, description: "another machine has used the token; to replace it, run: \(remedy)")
        }
        guard now < invitation.expires else {
            throw Refusal(host: host, description: "the token has expired; for a new one, run: \(remedy)")
        }
        invitations[host]?.node = node
        return (host, invitation)
    }
}

/// These functions block.
extension NodeInvitations {
    static func path(in data: DataDirectory) -> String { data.path + "/head-office.json" }

    package static func read(in data: DataDirectory) throws -> NodeInvitations {
        guard let bytes = try StateFile(path(in: data)).read() else { return NodeInvitations() }
        guard let saved = try? JSONCoding.decode(Self.self, from: bytes) else {
            throw CommandFailure(.badData, "\(path(in: data)) is corrupt; remove it, and create a new token")
        }
        return saved
    }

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
        let before = try read(in: data)
        var next = before
        let value = try body(&next)
        if next != before { try StateFile(path(in: data)).write(try JSONCoding.encode(next)) }
        return value
    }
}

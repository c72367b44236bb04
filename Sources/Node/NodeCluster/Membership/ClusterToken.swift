import FoundationEssentials
import Gossip
import NodeTrust
import Support

/// An invitation encoded as one line of text, with everything that a new node needs to join while no other
/// node is online (docs/reference/clusters.md). Anyone who has the token can join with it once, so it is secret until
/// then.
package struct ClusterToken: Sendable {
    package static let prefix = "edgenode-join-v1:"
    static let seedLimit = 16
    /// The maximum length of a token in characters.
    static let textLimit = 65_536

    package let root: NodeID
    package let secret: ClusterSecret
    package let seeds: [ClusterSeed]
    /// The seed of the invitation's one-time key.
    let keySeed: [UInt8]
    package let invitation: InvitationCertificate
    /// The steps from `root` and `secret` to the current keys.
    var rotations: [UInt8] = []

    package var text: String {
        var writer = WireWriter()
        writer.write(root.bytes)
        secret.withBytes { writer.write($0) }
        writer.write(keySeed)
        writer.writeBlock(invitation.bytes)
        writer.writeNumber(seeds.count)
        for seed in seeds {
            writer.writeText(seed.address)
            writer.write(seed.node.bytes)
        }
        return Self.prefix + Base64URL.encode(writer.bytes + rotations)
    }

    package init(
        root: NodeID, secret: ClusterSecret, seeds: [ClusterSeed], keySeed: [UInt8],
        invitation: InvitationCertificate
    ) {
        (self.root, self.secret, self.seeds) = (root, secret, Array(seeds.prefix(Self.seedLimit)))
        (self.keySeed, self.invitation) = (keySeed, invitation)
    }

    package var keyring: ClusterKeyring {
        get throws(WireError) {
            var keyring = ClusterKeyring(root: root, secret: secret)
            try keyring.append(steps: rotations)
            return keyring
        }
    }

    func checkDeadline(now: Date) throws(CommandFailure) {
        guard now > invitation.deadline else { return }
        throw CommandFailure(
            .noPermission,
            "the token expired at \(invitation.deadline.ISO8601Format()) (the local time is \(now.ISO8601Format())); "
                + "correct the clock, or create a new token with the `edgenode cluster init` or `edgenode cluster invite` command that created this one"
        )
    }

    /// Accepts a token as it was pasted; see `PastedToken`.
    /// - Throws: `CommandFailure` describing the problem, without quoting the token.
    package init(parsing text: String) throws(CommandFailure) {
        guard PastedToken.contains(Self.prefix, in: text) else {
            throw CommandFailure(
                .usage,
                "invalid token: expected one that begins with \(Self.prefix) from `edgenode cluster invite`, or "
                    + "with \(SiteToken.prefix) from `edgenode site add`")
        }
        guard let token = PastedToken.parse(text, prefix: Self.prefix, with: ClusterToken.init(line:)) else {
            throw CommandFailure(.usage, "the token is truncated or altered; copy all of it again")
        }
        self = token
    }

    private init?(line: String) {
        guard line.utf8.count <= Self.textLimit,
            let bytes = Base64URL.decode(String(line.dropFirst(Self.prefix.count)))
        else { return nil }
        do {
            var reader = WireReader(bytes)
            root = try NodeID(from: &reader)
            guard let secret = try ClusterSecret(bytes: try reader.readBytes(ClusterSecret.byteCount)) else {
                throw WireError.truncated
            }
            self.secret = secret
            keySeed = Array(try reader.readBytes(32))
            var inner = WireReader(try reader.readBlock(limit: NodeCertificate.byteLimit))
            invitation = try InvitationCertificate(parsing: &inner)
            var seeds: [ClusterSeed] = []
            for _ in 0..<(try reader.readCount(limit: Self.seedLimit)) {
                seeds.append(
                    ClusterSeed(address: try reader.readText(limit: 300), node: try NodeID(from: &reader)))
            }
            self.seeds = seeds
            rotations = Array(reader.rest)
            _ = try keyring
        } catch {
            return nil
        }
    }
}

/// A node that is contacted at startup to discover the other members.
package struct ClusterSeed: Hashable, Sendable {
    /// `host:port`.
    package let address: String
    package let node: NodeID

    package init(address: String, node: NodeID) {
        (self.address, self.node) = (address, node)
    }
}

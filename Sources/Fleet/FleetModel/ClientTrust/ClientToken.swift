import Gossip
import Support

/// The text with which `edgenode join` makes a machine a client node (Sources/Fleet/wire-formats.md, "Client nodes").
package struct ClientToken: Sendable, Equatable {
    package static let prefix = "edgenode-client-"
    package static let addressLimit = 8
    private static let version: UInt8 = 1

    /// The name of the site. For a cluster that is not enrolled, it is the cluster's `fleet.site` or zone.
    package var site: String
    package var tag: ClientTag
    /// The SHA-256 of the public key of the members' CA.
    package var pin: Digest
    /// The client listeners of some members, as `host:port`.
    package var addresses: [String]
    /// A sealed `ClientGrant`, which is the token's only secret.
    package var grant: String

    package init(site: String, tag: ClientTag, pin: Digest, addresses: [String], grant: String) {
        self.site = site
        self.tag = tag
        self.pin = pin
        self.addresses = addresses
        self.grant = grant
    }

    /// Accepts a token as it was pasted; see `PastedToken`.
    package init(parsing text: String) throws(CommandFailure) {
        let damaged = CommandFailure(.usage, "the client token is incomplete or mistyped; copy it again")
        guard let body = PastedToken.checksummedBody(in: text, prefix: Self.prefix) else { throw damaged }
        guard body.first == Self.version else {
            throw CommandFailure(.usage, "the client token is from a later release; upgrade this node")
        }
        do {
            var reader = WireReader(body.dropFirst())
            site = try reader.readText(limit: 255)
            tag = ClientTag(trusted: Array(try reader.readBytes(ClientTag.byteCount)))
            pin = try Digest(.sha256, bytes: Array(try reader.readBytes(SHA256.byteCount)))
            addresses = []
            for _ in 0..<(try reader.readCount(limit: Self.addressLimit)) {
                addresses.append(try reader.readText(limit: 260))
            }
            grant = try reader.readText(limit: 256)
        } catch { throw damaged }
        guard addresses.allSatisfy(SiteRecord.Node.isAddress) else { throw damaged }
    }

    /// Returns the addresses that an operator has given for a token.
    package static func checked(addresses: [String]) throws(CommandFailure) -> [String] {
        if let invalid = addresses.first(where: { !SiteRecord.Node.isAddress($0) }) {
            throw CommandFailure(
                .usage,
                "--address: invalid address \(QuotedText(invalid)); use a node's host:port for clients, such as 192.168.1.10:4890"
            )
        }
        guard addresses.count <= addressLimit else {
            throw CommandFailure(.usage, "--address: a token has at most \(addressLimit) addresses")
        }
        return addresses
    }

    /// The ID of the grant, unverified.
    package var id: InvitationSerial? {
        Base64URL.decode(grant).flatMap {
            InvitationSerial(bytes: Array($0.prefix(InvitationSerial.byteCount)))
        }
    }

    package var text: String {
        var writer = WireWriter()
        writer.write(Self.version)
        writer.writeText(site)
        writer.write(tag.bytes)
        writer.write(pin.bytes)
        writer.writeNumber(addresses.count)
        for address in addresses { writer.writeText(address) }
        writer.writeText(grant)
        return PastedToken.checksummedText(of: writer.bytes, prefix: Self.prefix)
    }
}

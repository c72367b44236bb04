import Gossip
import Support

/// The text with which `edgenode join` makes a machine a client node (Sources/Fleet/wire-formats.md, "Client nodes").
/// It has at least one of its two parts.
package struct ClientToken: Sendable, Equatable {
    /// The part that a member or a head office has signed.
    package struct Signed: Sendable, Equatable {
        package static let keyLimit = 8

        package let tag: ClientTag
        /// The cluster's first root key. Nil at an enrolled site.
        package let root: NodeID?
        /// The member that has created the token, or the nodes of the head office.
        package let known: [MemberKey]
        /// A `SignedGrant`.
        package let grant: String

        package init(_ grant: SignedGrant, tag: ClientTag, root: NodeID?, known: [MemberKey]) {
            self.tag = tag
            self.root = root
            self.known = Array(known.prefix(Self.keyLimit))
            self.grant = grant.text
        }

        fileprivate init(from reader: inout WireReader) throws(WireError) {
            tag = try ClientTag(from: &reader)
            root = try reader.readList(of: NodeID.self, limit: 1).first
            known = try reader.readList(limit: Self.keyLimit)
            grant = try reader.readText(limit: grantLimit)
        }
    }

    /// The part that release 0.6.0 understands; see `LegacyClientAuthority`.
    package struct Legacy: Sendable, Equatable {
        package let tag: ClientTag
        /// The SHA-256 of the public key of the members' CA.
        package let pin: Digest
        /// A sealed `ClientGrant`.
        package let grant: String
    }

    package static let prefix = "edgenode-client-"
    package static let addressLimit = 8
    private static let grantLimit = 256
    private static let legacyVersion: UInt8 = 1
    private static let version: UInt8 = 2

    /// The name of the site. For a cluster that is not enrolled, it is the cluster's `fleet.site` or zone.
    package var site: String
    /// The client listeners of some members, as `host:port`.
    package var addresses: [String]
    /// Nil in a token of release 0.6.0.
    package var signed: Signed?
    /// Nil unless the members still accept release 0.6.0.
    package var legacy: Legacy?

    /// - Parameter addresses: the token has the first eight.
    package init(site: String, addresses: [String], signed: Signed?, legacy: Legacy?) {
        self.site = site
        self.addresses = Array(addresses.prefix(Self.addressLimit))
        self.signed = signed
        self.legacy = legacy
    }

    /// Accepts a token as it was pasted; see `PastedToken`.
    package init(parsing text: String) throws(CommandFailure) {
        let damaged = CommandFailure(.usage, "the client token is incomplete or mistyped; copy it again")
        guard let body = PastedToken.checksummedBody(in: text, prefix: Self.prefix) else { throw damaged }
        guard body.first == Self.version || body.first == Self.legacyVersion else {
            throw CommandFailure(.usage, "the client token is from a later release; upgrade this node")
        }
        do {
            var reader = WireReader(body.dropFirst())
            site = try reader.readText(limit: 255)
            if body.first == Self.legacyVersion {
                let tag = try ClientTag(from: &reader)
                let pin = try Digest(.sha256, bytes: Array(try reader.readBytes(SHA256.byteCount)))
                addresses = try Self.readAddresses(from: &reader)
                legacy = Legacy(tag: tag, pin: pin, grant: try reader.readText(limit: Self.grantLimit))
            } else {
                addresses = try Self.readAddresses(from: &reader)
            }
            if legacy == nil || !reader.isAtEnd { signed = try Signed(from: &reader) }
        } catch { throw damaged }
        guard addresses.allSatisfy(SiteRecord.Node.isAddress) else { throw damaged }
    }

    private static func readAddresses(from reader: inout WireReader) throws(WireError) -> [String] {
        var addresses: [String] = []
        for _ in 0..<(try reader.readCount(limit: addressLimit)) {
            addresses.append(try reader.readText(limit: 260))
        }
        return addresses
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

    /// The token's secret. Both parts have the same grant.
    package var grant: String { signed?.grant ?? legacy?.grant ?? "" }

    /// The ID of the grant, unverified.
    package var id: InvitationSerial? {
        Base64URL.decode(grant).flatMap {
            InvitationSerial(bytes: Array($0.prefix(InvitationSerial.byteCount)))
        }
    }

    /// The trust with which a machine joins.
    package var trust: MemberTrust? {
        signed.map { MemberTrust(tag: $0.tag, root: $0.root, known: $0.known, acceptsLegacy: legacy != nil) }
    }

    package var text: String {
        var writer = WireWriter()
        writer.write(legacy == nil ? Self.version : Self.legacyVersion)
        writer.writeText(site)
        if let legacy { writer.write(legacy.tag.bytes + legacy.pin.bytes) }
        writer.writeNumber(addresses.count)
        for address in addresses { writer.writeText(address) }
        if let legacy { writer.writeText(legacy.grant) }
        if let signed {
            writer.write(signed.tag.bytes)
            writer.writeList([signed.root].compactMap(\.self))
            writer.writeList(signed.known)
            writer.writeText(signed.grant)
        }
        return PastedToken.checksummedText(of: writer.bytes, prefix: Self.prefix)
    }
}

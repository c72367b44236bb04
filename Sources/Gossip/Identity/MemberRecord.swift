import Support

/// The version of a member record: the node's boot number and the number of refutations since that boot.
public struct Incarnation: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let rawValue: UInt64

    public init(rawValue: UInt64) { self.rawValue = rawValue }
    public init(boot: UInt32, refutations: UInt32 = 0) {
        rawValue = UInt64(boot) << 32 | UInt64(refutations)
    }

    public var boot: UInt32 { UInt32(truncatingIfNeeded: rawValue >> 32) }
    public var refutations: UInt32 { UInt32(truncatingIfNeeded: rawValue) }

    /// The next incarnation of the same boot. Saturates at the maximum value.
    package var next: Incarnation { Incarnation(rawValue: rawValue == .max ? .max : rawValue + 1) }

    public static func < (left: Incarnation, right: Incarnation) -> Bool { left.rawValue < right.rawValue }

    public var description: String { "\(boot).\(refutations)" }
}

/// A node's signed description of itself (Sources/Gossip/wire-formats.md).
public struct MemberRecord: Hashable, Sendable {
    package static let version: UInt8 = 1
    package static let kind: UInt8 = 4
    public static let endpointLimit = 4
    public static let softwareByteLimit = 32
    /// The maximum size of the extension fields in bytes.
    static let extraByteLimit = 256
    private static let nameField: UInt8 = 1
    private static let parentField: UInt8 = 2
    private static let namesField: UInt8 = 3
    /// The space that the other extension fields leave for `names`.
    package static let namesByteLimit = 184
    public static let byteLimit = 640

    public let cluster: ClusterID
    public let node: NodeID
    public let incarnation: Incarnation
    /// Whether the node has announced that it is leaving.
    public let isLeaving: Bool
    /// The range of protocol versions (Sources/Gossip/wire-formats.md) that the node supports.
    public let protocols: ClosedRange<UInt8>
    /// One to `endpointLimit` addresses, in order of preference.
    public let endpoints: [Endpoint]
    /// The epoch of the node's current inventory.
    public let inventoryEpoch: UInt64
    public let software: String
    /// Extension fields, each a kind and a block. Unknown fields are preserved because the signature covers
    /// them.
    package let extra: [UInt8]
    public let encoded: [UInt8]

    package init(
        cluster: ClusterID, incarnation: Incarnation, isLeaving: Bool, protocols: ClosedRange<UInt8>,
        endpoints: [Endpoint], inventoryEpoch: UInt64, software: String, extra: [UInt8] = [], key: NodeKey
    ) {
        self.cluster = cluster
        node = key.id
        self.incarnation = incarnation
        self.isLeaving = isLeaving
        self.protocols = protocols
        self.endpoints = Array(endpoints.prefix(Self.endpointLimit))
        self.inventoryEpoch = inventoryEpoch
        self.software = String(
            software.unicodeScalars.filter(\.isASCII).prefix(Self.softwareByteLimit).map(Character.init))
        self.extra = extra
        var writer = WireWriter(capacity: 220)
        writer.write(Self.version)
        writer.write(Self.kind)
        writer.write(cluster.bytes)
        writer.write(node.bytes)
        writer.write(incarnation.rawValue)
        writer.write(UInt8(isLeaving ? 1 : 0))
        writer.write(protocols.lowerBound)
        writer.write(protocols.upperBound)
        writer.write(inventoryEpoch)
        writer.write(UInt8(self.endpoints.count))
        for endpoint in self.endpoints { endpoint.write(to: &writer) }
        writer.writeText(self.software)
        writer.writeBlock(extra)
        encoded = SignedEnvelope.sign(writer.bytes, with: key)
    }

    /// Decodes a record without verifying its signature; see `isSigned`.
    package init(from reader: inout WireReader) throws(WireError) {
        let start = reader.rest
        guard try reader.read(UInt8.self) == Self.version, try reader.read(UInt8.self) == Self.kind else {
            throw .malformed("not a version \(Self.version) member record")
        }
        cluster = try ClusterID(from: &reader)
        node = try NodeID(from: &reader)
        incarnation = Incarnation(rawValue: try reader.read())
        isLeaving = try reader.read(UInt8.self) & 1 != 0
        let (low, high): (UInt8, UInt8) = (try reader.read(), try reader.read())
        guard low <= high else { throw .malformed("invalid protocol range \(low) to \(high)") }
        protocols = low...high
        inventoryEpoch = try reader.read()
        let count = Int(try reader.read(UInt8.self))
        guard (1...Self.endpointLimit).contains(count) else {
            throw .malformed("invalid endpoint count \(count)")
        }
        var endpoints: [Endpoint] = []
        for _ in 0..<count { endpoints.append(try Endpoint(from: &reader)) }
        self.endpoints = endpoints
        software = try reader.readText(limit: Self.softwareByteLimit)
        extra = Array(try reader.readBlock(limit: Self.extraByteLimit))
        encoded = try reader.finishEnvelope(from: start)
    }

    /// Returns the first endpoint whose address family also occurs in `locations`.
    package func endpoint(from locations: [Endpoint]) -> Endpoint {
        endpoints.first { own in locations.contains { $0.address.count == own.address.count } }
            ?? endpoints[0]
    }

    /// The node's display name; nil if it is missing or has characters that host names do not allow.
    public var name: String? {
        field(Self.nameField).flatMap { String(validating: $0, as: UTF8.self) }
            .flatMap { Self.isName($0) ? $0 : nil }
    }

    /// Whether the node fetches content for members that miss it in their caches.
    public var isParent: Bool { field(Self.parentField) != nil }

    /// The names of the content that the node hosts, opaque to gossip; empty if it announces none.
    package var names: [UInt8] { field(Self.namesField).map { Array($0) } ?? [] }

    /// Returns the extension fields with `names` replaced. Names longer than `namesByteLimit` are omitted.
    static func extra(_ extra: [UInt8], names: [UInt8]) -> [UInt8] {
        var (reader, writer) = (WireReader(extra), WireWriter())
        while let kind = try? reader.read(UInt8.self),
            let field = try? reader.readBlock(limit: extraByteLimit)
        {
            guard kind != namesField else { continue }
            writer.write(kind)
            writer.writeBlock(field)
        }
        if (1...namesByteLimit).contains(names.count) {
            writer.write(namesField)
            writer.writeBlock(names)
        }
        return writer.bytes
    }

    private func field(_ wanted: UInt8) -> ArraySlice<UInt8>? {
        var reader = WireReader(extra)
        while let kind = try? reader.read(UInt8.self),
            let field = try? reader.readBlock(limit: Self.extraByteLimit)
        {
            if kind == wanted { return field }
        }
        return nil
    }

    /// Encodes a node's extension fields.
    /// - Parameter name: omitted if empty.
    static func extra(name: String, isParent: Bool = false) -> [UInt8] {
        var writer = WireWriter()
        if isName(name) {
            writer.write(nameField)
            writer.writeText(name)
        }
        if isParent {
            writer.write(parentField)
            writer.writeBlock([])
        }
        return writer.bytes
    }

    /// Returns whether `text` is a valid node name: 1 to 63 letters, digits, dots, hyphens and underscores.
    public static func isName(_ text: String) -> Bool {
        (1...63).contains(text.utf8.count) && text.utf8.allSatisfy(ASCII.isNameByte)
    }

    package var isSigned: Bool { SignedEnvelope(encoded).isSigned(by: node) }

    /// Returns the incarnation that the node must move to, given that it also signed `other`, or nil if this
    /// record already supersedes `other`. Two runs with the same boot number must get distinct ones, or the
    /// datagrams of the second would be dropped as replays.
    func incarnation(above other: MemberRecord) -> Incarnation? {
        let boot = other.incarnation.boot
        if boot >= incarnation.boot, boot < .max, other.inventoryEpoch != inventoryEpoch {
            return Incarnation(boot: boot + 1)
        }
        return other.incarnation > incarnation ? other.incarnation.next : nil
    }
}

/// A member record together with the certificate that proves the node's membership.
/// Nodes present it to each other when they connect.
public struct CertifiedMemberRecord: Hashable, Sendable {
    public static let byteLimit = MemberRecord.byteLimit + NodeCertificate.byteLimit + 4

    public let record: MemberRecord
    /// Nil in a cluster with a static member list.
    public let certificate: NodeCertificate?

    package init(record: MemberRecord, certificate: NodeCertificate?) {
        (self.record, self.certificate) = (record, certificate)
    }

    package init(from reader: inout WireReader) throws(WireError) {
        let record = try reader.readBlock(limit: MemberRecord.byteLimit)
        try self.init(record, chain: try reader.readBlock(limit: NodeCertificate.byteLimit))
    }

    /// Consumes one certified record.
    /// - Returns: nil if this version cannot decode the record.
    /// - Throws: if the length-prefixed blocks themselves are invalid.
    static func readable(from reader: inout WireReader) throws(WireError) -> CertifiedMemberRecord? {
        let record = try reader.readBlock(limit: MemberRecord.byteLimit)
        let chain = try reader.readBlock(limit: NodeCertificate.byteLimit)
        return try? CertifiedMemberRecord(record, chain: chain)
    }

    private init(_ bytes: ArraySlice<UInt8>, chain: ArraySlice<UInt8>) throws(WireError) {
        var inner = WireReader(bytes)
        record = try MemberRecord(from: &inner)
        try inner.expectEnd()
        if chain.isEmpty {
            certificate = nil
        } else {
            var inner = WireReader(chain)
            certificate = try NodeCertificate(from: &inner)
            try inner.expectEnd()
        }
    }

    package func write(to writer: inout WireWriter) {
        writer.writeBlock(record.encoded)
        writer.writeBlock(certificate?.encoded ?? [])
    }

    /// A close upper bound on the size of `encoded` in bytes.
    var encodedByteCount: Int { record.encoded.count + (certificate?.encoded.count ?? 0) + 4 }

    package var encoded: [UInt8] {
        var writer = WireWriter(capacity: record.encoded.count + 260)
        write(to: &writer)
        return writer.bytes
    }
}

import Support

import struct FoundationEssentials.Date

/// A list of revoked invitations and keys, signed by the root. A list with a higher number replaces one with
/// a lower number (docs/reference/clusters.md).
public struct RevocationList: Hashable, Sendable {
    /// The maximum number of serials and keys in one list.
    public static let entryLimit = 4096
    static let kind: UInt8 = 3
    private static let byteLimit = 1 << 20

    public let cluster: ClusterID
    /// Increases by one with each list.
    public let number: UInt64
    public let issued: Date
    /// Sorted in ascending order.
    public let serials: [InvitationSerial]
    /// Sorted by their bytes.
    public let keys: [NodeID]
    public let encoded: [UInt8]

    public init(
        cluster: ClusterID, number: UInt64, issued: Date, serials: Set<InvitationSerial>, keys: Set<NodeID>,
        root: NodeKey
    ) {
        self.cluster = cluster
        self.number = number
        self.issued = Date(seconds: issued.seconds)
        self.serials = serials.sorted()
        self.keys = keys.sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
        var writer = WireWriter()
        writer.write(CertificateFormat.version)
        writer.write(Self.kind)
        writer.write(cluster.bytes)
        writer.write(number)
        writer.write(issued.seconds)
        writer.writeNumber(self.serials.count)
        for serial in self.serials { writer.write(serial.bytes) }
        writer.writeNumber(self.keys.count)
        for key in self.keys { writer.write(key.bytes) }
        encoded = SignedEnvelope.sign(writer.bytes, with: root)
    }

    /// Decodes a list without verifying its signature; see `isSigned(by:)`.
    package init(from reader: inout WireReader) throws(WireError) {
        let start = reader.rest
        try CertificateFormat.expect(Self.kind, in: &reader)
        cluster = try ClusterID(from: &reader)
        number = try reader.read()
        issued = Date(seconds: try reader.read())
        var serials: [InvitationSerial] = []
        for _ in 0..<(try reader.readCount(limit: Self.entryLimit)) {
            let serial = try InvitationSerial(from: &reader)
            guard serials.last.map({ $0 < serial }) ?? true else {
                throw .malformed("the invitation serial numbers in the revocation list are not sorted")
            }
            serials.append(serial)
        }
        self.serials = serials
        var keys: [NodeID] = []
        for _ in 0..<(try reader.readCount(limit: Self.entryLimit)) { keys.append(try NodeID(from: &reader)) }
        self.keys = keys
        encoded = try reader.finishEnvelope(from: start)
    }

    /// Reads a block that contains a list. Returns nil if the block is empty.
    static func readBlock(from reader: inout WireReader) throws(WireError) -> RevocationList? {
        let block = try reader.readBlock(limit: byteLimit)
        guard !block.isEmpty else { return nil }
        var inner = WireReader(block)
        return try RevocationList(from: &inner)
    }

    package func isSigned(by root: NodeID) -> Bool { SignedEnvelope(encoded).isSigned(by: root) }
}

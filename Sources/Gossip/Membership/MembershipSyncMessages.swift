import Support

/// A membership sync request, in which a node presents its record and lists the members that it knows.
struct MembershipSyncRequest {
    let certifiedRecord: CertifiedMemberRecord
    let revocations: RevocationList?
    /// The incarnation of each record that the sender knows. Used only for lookups.
    let known: [NodeTag: Incarnation]

    init(from reader: inout WireReader, memberLimit: Int) throws(WireError) {
        certifiedRecord = try CertifiedMemberRecord(from: &reader)
        revocations = try RevocationList.readBlock(from: &reader)
        var known: [NodeTag: Incarnation] = [:]
        for _ in 0..<(try reader.readCount(limit: memberLimit)) {
            let tag = try NodeTag(from: &reader)
            known[tag] = Incarnation(rawValue: try reader.read())
        }
        self.known = known
    }

    /// Encodes this node's request.
    static func encode(_ cluster: ClusterView) -> [UInt8] {
        var writer = WireWriter()
        writer.write(ExchangeKind.membershipSync.rawValue)
        cluster.own.certifiedRecord.write(to: &writer)
        writer.writeBlock(cluster.trust.revocations?.encoded ?? [])
        writer.writeNumber(cluster.members.count)
        for position in cluster.members.indices {
            writer.write(cluster[position].tag.rawValue)
            writer.write(cluster[position].certifiedRecord.record.incarnation.rawValue)
        }
        return writer.bytes
    }
}

/// A membership sync reply: the responder's own record, and the records that the requester lacks or has in an
/// older version.
struct MembershipSyncReply {
    let certifiedRecord: CertifiedMemberRecord
    let revocations: RevocationList?
    let certifiedRecords: [CertifiedMemberRecord]

    init(
        certifiedRecord: CertifiedMemberRecord, revocations: RevocationList? = nil,
        certifiedRecords: [CertifiedMemberRecord] = []
    ) {
        (self.certifiedRecord, self.revocations, self.certifiedRecords) = (
            certifiedRecord, revocations, certifiedRecords
        )
    }

    init(parsing bytes: [UInt8], memberLimit: Int) throws(WireError) {
        var reader = WireReader(bytes)
        guard try reader.read() == ExchangeKind.membershipSyncReply.rawValue else {
            throw .malformed("not a membership sync response")
        }
        certifiedRecord = try CertifiedMemberRecord(from: &reader)
        revocations = try RevocationList.readBlock(from: &reader)
        var certifiedRecords: [CertifiedMemberRecord] = []
        for _ in 0..<(try reader.readCount(limit: memberLimit)) {
            if let certifiedRecord = try CertifiedMemberRecord.readable(from: &reader) {
                certifiedRecords.append(certifiedRecord)
            }
        }
        self.certifiedRecords = certifiedRecords
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(ExchangeKind.membershipSyncReply.rawValue)
        certifiedRecord.write(to: &writer)
        writer.writeBlock(revocations?.encoded ?? [])
        writer.writeNumber(certifiedRecords.count)
        for certifiedRecord in certifiedRecords { certifiedRecord.write(to: &writer) }
        return writer.bytes
    }
}

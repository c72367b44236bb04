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
        let members = cluster.known.map {
            (tag: cluster[$0].tag, incarnation: cluster[$0].certifiedRecord.record.incarnation)
        }
        let known = (members + cluster.former.listed(now: cluster.now)).prefix(
            cluster.configuration.memberLimit)
        writer.writeNumber(known.count)
        for (tag, incarnation) in known {
            writer.write(tag.rawValue)
            writer.write(incarnation.rawValue)
        }
        return writer.bytes
    }
}

/// A membership sync reply: the responder's own record, and the records that the requester lacks or has in an
/// older version.
struct MembershipSyncReply {
    /// A record, and the responder's history of that member. Releases up to 0.5.0 send no histories.
    typealias Entry = (certifiedRecord: CertifiedMemberRecord, history: MemberHistory?)

    let certifiedRecord: CertifiedMemberRecord
    let revocations: RevocationList?
    let entries: [Entry]

    init(certifiedRecord: CertifiedMemberRecord, revocations: RevocationList? = nil, entries: [Entry] = []) {
        (self.certifiedRecord, self.revocations, self.entries) = (certifiedRecord, revocations, entries)
    }

    init(parsing bytes: [UInt8], memberLimit: Int, now: GossipTime) throws(WireError) {
        var reader = WireReader(bytes)
        guard try reader.read() == ExchangeKind.membershipSyncReply.rawValue else {
            throw .malformed("not a membership sync response")
        }
        certifiedRecord = try CertifiedMemberRecord(from: &reader)
        revocations = try RevocationList.readBlock(from: &reader)
        var records: [CertifiedMemberRecord?] = []
        for _ in 0..<(try reader.readCount(limit: memberLimit)) {
            records.append(try CertifiedMemberRecord.readable(from: &reader))
        }
        let histories = MemberHistory.readList(from: &reader, count: records.count, now: now)
        entries = records.indices.compactMap { index in records[index].map { ($0, histories?[index]) } }
    }

    func encoded(now: GossipTime) -> [UInt8] {
        var writer = WireWriter()
        writer.write(ExchangeKind.membershipSyncReply.rawValue)
        certifiedRecord.write(to: &writer)
        writer.writeBlock(revocations?.encoded ?? [])
        writer.writeNumber(entries.count)
        for entry in entries { entry.certifiedRecord.write(to: &writer) }
        if !entries.isEmpty {
            MemberHistory.write(entries.map { $0.history ?? MemberHistory(now: now) }, to: &writer, now: now)
        }
        return writer.bytes
    }
}

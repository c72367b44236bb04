import Gossip
import Support

extension WireSample {
    private static let digest = Digest(of: [1, 2, 3])

    static func names(_ nodes: ReleasedNodes) throws -> [WireSample] {
        func number(_ value: UInt64) -> [UInt8] {
            var writer = WireWriter()
            writer.write(value)
            return writer.bytes
        }
        let reference = try ReferenceName("go/example.com/m@v1.0.0.zip")
        return [
            WireSample(name: "name of a cluster", nodes.cluster.bytes),
            WireSample(
                name: "name of a cluster without a root", ClusterID(staticListWith: nodes.secret).bytes),
            WireSample(name: "tag of a node", number(nodes.members[0].tag.rawValue)),
            WireSample(
                name: "number of a blob", number(InventoryID(blob: digest, secret: nodes.secret).rawValue)),
            WireSample(
                name: "number of a reference",
                number(InventoryID(reference: reference, secret: nodes.secret).rawValue)),
        ]
    }

    static func records(_ nodes: ReleasedNodes) throws -> [WireSample] {
        let card = try nodes.card(0)
        guard let certificate = card.certificate else { throw WireError.truncated }
        let invitation = certificate.invitation
        let list = RevocationList(
            cluster: nodes.cluster, number: 4, issued: ReleasedNodes.time, serials: [certificate.serial],
            keys: [nodes.members[2].id], root: nodes.root)
        return [
            WireSample("invitation", invitation, invitation.bytes) {
                try InvitationCertificate(parsing: &$0)
            },
            WireSample("certificate", certificate, certificate.encoded) { try NodeCertificate(from: &$0) },
            WireSample("revocations", list, list.encoded) { try RevocationList(from: &$0) },
            WireSample("member record", card.record, card.record.encoded) { try MemberRecord(from: &$0) },
            WireSample("member card", card, card.encoded) { try CertifiedMemberRecord(from: &$0) },
        ]
    }

    static func messages(_ nodes: ReleasedNodes) throws -> [WireSample] {
        let (tag, id) = (nodes.members[1].tag, InventoryID(rawValue: 42))
        let messages: [(String, GossipMessage)] = [
            ("ping", .ping(1)), ("ack", .ack(.max)), ("ping request", .pingRequest(3, target: tag)),
            ("nack", .nack(4)),
            (
                "accusation",
                .accusation(tag, Incarnation(boot: 5, refutations: 6), accuser: nodes.members[2].tag)
            ),
            ("card", .certifiedRecord(try nodes.card(1))), ("card request", .recordRequest(tag)),
            ("head hint", .headHint(tag, 8)), ("head", .head(epoch: 9, sequence: 10, hash: 11, count: 12)),
            ("pull", .pull(tag, epoch: 13, after: 14)),
            (
                "operations",
                .operations(
                    tag, epoch: 15, after: 16, [.init(id: 17, isAdd: true), .init(id: 18, isAdd: false)])
            ),
            ("too old", .tooOld(tag, epoch: 19, sequence: 20)),
            ("ask", .ask(21, id, wantsLease: true, suspecting: tag)),
            ("owner", .owner(22, lease: .leased, holders: [tag], fetchers: [nodes.members[2].tag])),
            ("release", .release(id)), ("granted", .granted(id, tag)),
        ]
        return messages.map { name, message in
            WireSample("message " + name, [message], message.encoded) { try GossipMessage.decode($0) }
        }
    }
}

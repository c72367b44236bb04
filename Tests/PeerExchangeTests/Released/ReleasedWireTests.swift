import Gossip
import Support
import Testing

/// Old and new nodes form one cluster: what the release 48882de said is understood, and what is said to it is as it was.
@Suite("Wire compatibility with release 48882de")
struct ReleasedWireTests {
    private static let advice =
        "Nodes of that release are in the field. Let this version read what they say and say what they read; what is "
        + "new goes into new message types, or behind what they know (Sources/Gossip/wire-formats.md, \"Values\")."

    @Test func releasedRecordsDecodeAndReencodeIdentically() throws {
        let released = try ReleasedFile.read()
        let samples = try WireSample.all()
        #expect(Set(released.keys).subtracting(Self.exchanges).subtracting(samples.map(\.name)).isEmpty)
        for sample in samples {
            let bytes = try #require(released[sample.name], "\(sample.name) is not in the file")
            #expect((try? sample.isRead(bytes)) == true, "\(sample.name) is not understood. \(Self.advice)")
            #expect(sample.written == bytes, "\(sample.name) is said otherwise. \(Self.advice)")
        }
    }

    private static let exchanges = ["exchange meet", "exchange met", "exchange snapshot", "exchange page"]

    @Test func acceptsMembershipAndInventoryFromReleasedNodeRequests() throws {
        let released = try ReleasedFile.read()
        let nodes = try ReleasedNodes()
        let (meet, other) = (try #require(released["exchange meet"]), nodes.members[1])
        var node = try nodes.core(0)
        let reply = node.give(.exchangeRequest(meet, from: other.id, token: 1)).reply
        #expect(reply?.first == ExchangeKind.membershipSyncReply.rawValue, "it is refused. \(Self.advice)")
        #expect(node.core.memberCount == 1)

        // Its changes are too old to be had one by one: all that it holds is asked for, a page at a time.
        var reader = WireReader(meet.dropFirst())
        let record = try CertifiedMemberRecord(from: &reader).record
        let told = GossipMessage.tooOld(other.tag, epoch: record.inventoryEpoch, sequence: 3).encoded
        let datagram = DatagramKey.unprotected.seal(
            told, sender: other.tag, boot: record.incarnation.boot, counter: 1,
            random: [UInt8](repeating: 0, count: 16))
        let begun = node.give(.datagram(datagram, from: try nodes.endpoint(1))).question
        let question = try #require(begun)
        #expect(question.bytes == released["exchange snapshot"], "it is asked otherwise. \(Self.advice)")
        let page = try #require(released["exchange page"])
        _ = node.give(.exchangeAnswer(token: question.token, .success((other.id, page))))
        for id in UInt64(1)...3 {
            #expect(node.core.holders(of: InventoryID(rawValue: id), now: GossipTime()) == [other.id])
        }
    }

    @Test func learnsMembersFromReleasedNodeReplies() throws {
        let released = try ReleasedFile.read()
        let nodes = try ReleasedNodes()
        var node = try nodes.core(1, seeds: [0])
        let begun = node.question()
        let question = try #require(begun)
        let met = try #require(released["exchange met"])
        _ = node.give(.exchangeAnswer(token: question.token, .success((nodes.members[0].id, met))))
        #expect(node.core.memberCount == 2, "\(Self.advice)")
        // Nor does it refuse what it is asked in turn.
        let snapshot = try #require(released["exchange snapshot"])
        let page = node.give(.exchangeRequest(snapshot, from: nodes.members[0].id, token: 2)).reply
        #expect(page?.first == ExchangeKind.page.rawValue)
    }
}

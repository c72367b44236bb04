import Gossip
import NIOCore
import PeerExchange

extension WireSample {
    /// What only the two members can read: the first speaks to the second, with keys for once that are fixed here.
    static func sealed(_ nodes: ReleasedNodes) throws -> [WireSample] {
        let (one, other) = (nodes.members[0], nodes.members[1])
        let datagram = try datagram(from: one, to: other)
        let psk = FirstMessage.psk(nodes.secret)
        let prologue = FirstMessage.prologue(nodes.cluster)
        guard let own = CurveSecret(one.key), let theirs = CurveSecret(other.key),
            let ephemeral = CurveSecret(bytes: [UInt8](repeating: 31, count: 32)),
            let answering = CurveSecret(bytes: [UInt8](repeating: 32, count: 32))
        else { throw NoiseError.badKey }
        var asking = NoiseHandshake.initiator(
            own: own, remote: theirs.publicKey, psk: psk, prologue: prologue)
        let first = try asking.writeFirst(try nodes.card(0).encoded, ephemeral: ephemeral)
        var answerer = NoiseHandshake.responder(own: theirs, psk: psk, prologue: prologue)
        _ = try answerer.readFirst(first)
        let welcome = HandshakeResponse.certifiedRecord(try nodes.card(1))
        let second = try answerer.writeSecond(welcome.encoded, ephemeral: answering)
        let asked = asking
        let keys = try { () throws(NoiseError) in
            var asking = asked
            return try asking.readSecond(second.message)
        }()
        var frames = ByteBuffer()
        var codec = FrameCodec(sending: keys.send, receiving: keys.receive)
        try codec.write(SessionMessage(PeerRequest.ping.encoded, call: 7, isReply: false), to: &frames)
        return [
            datagram,
            WireSample(
                "first message of a handshake", FirstMessage.framed(first, to: other.id, secret: nodes.secret)
            ) { bytes in
                var responder = HandshakeDriver.responder(other)
                guard case .admit(let card) = responder.receive(bytes) else { return false }
                return try card == nodes.card(0)
            },
            WireSample("second message of a handshake", second.message) { bytes in
                var asking = asked
                return try HandshakeResponse(parsing: try asking.readSecond(bytes).payload) == welcome
            },
            WireSample("frame", Array(frames.readableBytesView)) { bytes in
                var codec = FrameCodec(sending: second.send, receiving: second.receive)
                var buffer = ByteBuffer(bytes: bytes)
                var inbox = FrameInbox()
                guard let frame = inbox.next(from: &buffer) else { return false }
                let fragment = try codec.open(frame)
                return fragment.call == 7 && fragment.isLast && !fragment.isReply
                    && Array(fragment.bytes.readableBytesView) == PeerRequest.ping.encoded
            },
            introduction(nodes),
        ]
    }

    private static func datagram(
        from one: ClusterCredentials, to other: ClusterCredentials
    ) throws -> WireSample {
        func key(_ owner: ClusterCredentials, _ peer: ClusterCredentials) throws -> DatagramKey {
            guard let shared = owner.key.sharedSecret(with: peer.id) else { throw NoiseError.badKey }
            return DatagramKey(
                shared: shared, secret: owner.secret, cluster: owner.cluster, sender: one.id, senderBoot: 3,
                receiver: other.id, receiverBoot: 4)
        }
        let messages = GossipMessage.ping(77).encoded
        let bytes = try key(one, other).seal(
            messages, sender: one.tag, boot: 3, counter: 9, random: [UInt8](repeating: 5, count: 16))
        return WireSample("datagram", bytes) { bytes in
            let head = DatagramHeader(bytes)
            return try head?.sender == one.tag && head?.boot == 3 && head?.counter == 9
                && key(other, one).open(bytes) == messages
        }
    }

    /// The question who answers at an address, asked with the cluster's secret.
    private static func introduction(_ nodes: ReleasedNodes) -> WireSample {
        let nonce = [UInt8](repeating: 6, count: 16)
        let question = [0] + nonce + nodes.secret.keyedHash("edgenode who v1", [nonce], count: 16)
        return WireSample("who is there", question) { bytes in
            var responder = HandshakeDriver.responder(nodes.members[1])
            guard case .send(let answer) = responder.receive(bytes) else { return false }
            return Array(answer[1..<33]) == nodes.members[1].id.bytes
        }
    }
}

package import Gossip
internal import NIOCore
internal import Support

/// The state machine for either side of a handshake over a byte stream: bytes go in and come out until the
/// session keys are established.
package struct HandshakeDriver: Sendable {
    package enum Step: Sendable {
        case needsMore
        /// Send these bytes before anything else.
        case send([UInt8])
        /// The responder must check whether the record's node is a member, and then call `finish`.
        case admit(CertifiedMemberRecord)
        /// The initiator has received the response; the responder's record still has to be admitted.
        case welcomed(HandshakeResponse, FrameCodec)
        /// The responder has sent its node ID.
        case introduced(NodeID)
        case failed(String)
    }

    private static let introductionByteCount = 33
    private static let introducedByteCount = 49

    private enum State: Sendable {
        case idle
        case waitingForName(nonce: [UInt8])
        case waitingForSecond(NoiseHandshake, from: NodeID)
        case waitingForFirst
        case admitting(NoiseHandshake)
        case over
    }

    private let identity: ClusterCredentials
    private var state: State
    private var buffer: [UInt8] = []
    private var introductions = 0
    /// The generation of the cluster secret that the handshake uses.
    private(set) var generation = 0

    package static func responder(_ identity: ClusterCredentials) -> HandshakeDriver {
        HandshakeDriver(identity: identity, state: .waitingForFirst)
    }

    package static func initiator(_ identity: ClusterCredentials, generation: Int = 0) -> HandshakeDriver {
        var driver = HandshakeDriver(identity: identity, state: .idle)
        driver.generation = generation
        return driver
    }

    private init(identity: ClusterCredentials, state: State) {
        (self.identity, self.state) = (identity, state)
    }

    // MARK: the initiator

    /// Returns a request for the responder's node ID, for seeds that are known only by address.
    package mutating func askForName() -> [UInt8] {
        let nonce = Blake2b.random(16)
        state = .waitingForName(nonce: nonce)
        return [0] + nonce + identity.secret.keyedHash("edgenode who v1", [nonce], count: 16)
    }

    package mutating func begin(with responder: NodeID, certifiedRecord: CertifiedMemberRecord)
        throws(NoiseError)
        -> [UInt8]
    {
        guard let own = CurveSecret(identity.key), let remote = responder.curveKey else { throw .badKey }
        let secret = identity.keyring.value.secrets[generation]
        var noise = NoiseHandshake.initiator(
            own: own, remote: remote, psk: FirstMessage.psk(secret),
            prologue: FirstMessage.prologue(identity.cluster))
        let first = try noise.writeFirst(certifiedRecord.encoded, ephemeral: try .ephemeral())
        state = .waitingForSecond(noise, from: responder)
        return FirstMessage.framed(first, to: responder, secret: secret)
    }

    /// Processes received bytes.
    package mutating func receive(_ bytes: some Sequence<UInt8>) -> Step {
        buffer += bytes
        guard buffer.count <= 2 * FirstMessage.noiseByteLimit else {
            return fail("handshake message too large")
        }
        switch state {
        case .waitingForName(let nonce): return readName(nonce)
        case .waitingForSecond(let noise, let responder): return readSecond(noise, from: responder)
        case .waitingForFirst: return readFirst()
        case .idle, .admitting, .over:
            return buffer.isEmpty ? .needsMore : fail("unexpected data during the handshake")
        }
    }

    private mutating func fail(_ reason: String) -> Step {
        state = .over
        return .failed(reason)
    }

    private mutating func readName(_ nonce: [UInt8]) -> Step {
        guard buffer.count >= Self.introducedByteCount else { return .needsMore }
        let id = Array(buffer[1..<33])
        let mac = identity.secret.keyedHash("edgenode who answer v1", [nonce, id], count: 16)
        guard buffer[0] == 0, Array(buffer[33..<49]) == mac, let node = NodeID(bytes: id) else {
            return fail("the peer has a different cluster secret")
        }
        buffer.removeFirst(Self.introducedByteCount)
        state = .idle
        return .introduced(node)
    }

    private mutating func readSecond(_ handshake: NoiseHandshake, from responder: NodeID) -> Step {
        guard buffer.count >= 2 else { return .needsMore }
        let count = Int(buffer[0]) | Int(buffer[1]) << 8
        guard count <= FirstMessage.noiseByteLimit else { return fail("handshake response too large") }
        guard buffer.count >= 2 + count else { return .needsMore }
        var noise = handshake
        do {
            let (payload, send, receive) = try noise.readSecond(Array(buffer[2..<2 + count]))
            buffer.removeFirst(2 + count)
            state = .over
            let welcome = try HandshakeResponse(parsing: payload)
            // The handshake authenticates the key but not the record. Without this check, a peer could
            // impersonate another node by presenting its record.
            if case .certifiedRecord(let certifiedRecord) = welcome,
                certifiedRecord.record.node != responder || !certifiedRecord.record.isSigned
            {
                return fail("the peer presented another node's record")
            }
            return .welcomed(welcome, FrameCodec(sending: send, receiving: receive))
        } catch {
            return fail("handshake response failed authentication: wrong key or cluster secret")
        }
    }

    private mutating func readFirst() -> Step {
        guard let version = buffer.first else { return .needsMore }
        if version == 0 { return readQuestion() }
        guard version == FirstMessage.version else { return fail("unsupported handshake version \(version)") }
        guard buffer.count >= FirstMessage.headByteCount else { return .needsMore }
        let count = Int(buffer[17]) | Int(buffer[18]) << 8
        guard (NoiseHandshake.firstOverhead...FirstMessage.noiseByteLimit).contains(count) else {
            return fail("invalid handshake request size \(count)")
        }
        guard buffer.count >= FirstMessage.headByteCount + count else { return .needsMore }
        let message = Array(buffer[FirstMessage.headByteCount..<FirstMessage.headByteCount + count])
        // Check the cheap MAC before any curve operation.
        let (secrets, mac, node) = (identity.keyring.value.secrets, Array(buffer[1..<17]), identity.id)
        guard
            let used = secrets.lastIndex(where: {
                FirstMessage.isGood(mac, of: message, to: node, secret: $0)
            })
        else {
            return fail("the peer has a different cluster secret or expected another node")
        }
        generation = used
        buffer.removeFirst(FirstMessage.headByteCount + count)
        guard let own = CurveSecret(identity.key) else { return fail("this node's key is unusable") }
        var noise = NoiseHandshake.responder(
            own: own, psk: FirstMessage.psk(secrets[used]),
            prologue: FirstMessage.prologue(identity.cluster))
        do {
            var payload = WireReader(try noise.readFirst(message))
            let certifiedRecord = try CertifiedMemberRecord(from: &payload)
            guard let key = certifiedRecord.record.node.curveKey, key == noise.initiatorKey,
                certifiedRecord.record.isSigned
            else {
                return fail("the peer presented another node's record")
            }
            state = .admitting(noise)
            return .admit(certifiedRecord)
        } catch {
            return fail("handshake request failed authentication")
        }
    }

    /// Sends this node's ID to a peer that knows the cluster secret, at most once per connection.
    private mutating func readQuestion() -> Step {
        guard buffer.count >= Self.introductionByteCount else { return .needsMore }
        introductions += 1
        let nonce = Array(buffer[1..<17])
        let mac = identity.secret.keyedHash("edgenode who v1", [nonce], count: 16)
        guard introductions == 1, Array(buffer[17..<33]) == mac else {
            return fail("the peer has a different cluster secret")
        }
        buffer.removeFirst(Self.introductionByteCount)
        return .send(
            [0] + identity.id.bytes
                + identity.secret.keyedHash("edgenode who answer v1", [nonce, identity.id.bytes], count: 16))
    }

    /// Creates the responder's final handshake message.
    package mutating func finish(_ welcome: HandshakeResponse) throws(NoiseError) -> (
        bytes: [UInt8], codec: FrameCodec
    ) {
        guard case .admitting(var noise) = state else { throw .outOfOrder }
        let (message, send, receive) = try noise.writeSecond(welcome.encoded, ephemeral: try .ephemeral())
        state = .over
        return (
            [UInt8(message.count & 255), UInt8(message.count >> 8)] + message,
            FrameCodec(sending: send, receiving: receive)
        )
    }
}

import Gossip
import Support
import Testing

@Suite("Signed envelopes")
struct SignedEnvelopeTests {
    private let key: NodeKey
    private let body: [UInt8] = [1, 2, 3]

    init() throws { key = try NodeKey.generate() }

    @Test func domainIsSignedButNotTransmitted() {
        let bytes = SignedEnvelope.sign(body, with: key, domain: "a")
        #expect(bytes == body + key.sign([0x61, 1, 2, 3]))
        let envelope = SignedEnvelope(bytes)
        #expect(Array(envelope.body) == body)
        #expect(envelope.isSigned(by: key.id, domain: "a"))
        #expect(!envelope.isSigned(by: key.id, domain: "b"))
        #expect(!envelope.isSigned(by: key.id))
    }

    @Test func rejectsOtherSignerChangedByteAndTruncation() throws {
        let bytes = SignedEnvelope.sign(body, with: key)
        let other = try NodeKey.generate()
        #expect(!SignedEnvelope(bytes).isSigned(by: other.id))
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 1
            #expect(!SignedEnvelope(changed).isSigned(by: key.id))
            #expect(!SignedEnvelope(Array(bytes[..<index])).isSigned(by: key.id))
        }
    }

    @Test func readerReturnsEnvelopeWithoutSurroundingBytes() throws {
        let bytes = SignedEnvelope.sign(body, with: key)
        var reader = WireReader([9] + bytes + [9])
        _ = try reader.readBytes(1)
        let start = reader.rest
        _ = try reader.readBytes(body.count)
        let envelope = try reader.finishEnvelope(from: start)
        #expect(envelope == bytes)
        #expect(reader.remaining == 1)
    }
}

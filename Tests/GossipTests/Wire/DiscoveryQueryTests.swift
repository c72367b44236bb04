import Gossip
import Support
import Testing

@Suite("The discovery query of a client node")
struct DiscoveryQueryTests {
    private let siteTag: [UInt8] = [1, 2, 3, 4, 5, 6, 7, 8]
    private var query: DiscoveryQuery { DiscoveryQuery(tag: siteTag, nonce: Array(0..<16)) }

    @Test func keepsItsEncoding() {
        #expect(Hex.encode(query.bytes) == "000102030405060708090a0b0c0d0e0f5ca4daa029fb759c3043cad60b61ac46")
        #expect(Hex.encode(query.answer(port: 4890)) == "131a0653d5559b361ee96f976a28e4e2c438")
    }

    @Test func isAnsweredOnlyForItsTagAndWithFewerBytes() {
        #expect(DiscoveryQuery(query.bytes, tags: [[9], siteTag]) == query)
        #expect(DiscoveryQuery(query.bytes, tags: [[9]]) == nil)
        #expect(query.answer(port: 4890).count < query.bytes.count)
    }

    @Test func acceptsOnlyTheAnswerToItsNonce() {
        let answer = query.answer(port: 4890)
        #expect(query.port(inAnswer: answer) == 4890)
        #expect(query.port(inAnswer: Array(answer.dropLast())) == nil)
        #expect(DiscoveryQuery(tag: siteTag, nonce: Array(1..<17)).port(inAnswer: answer) == nil)
    }
}

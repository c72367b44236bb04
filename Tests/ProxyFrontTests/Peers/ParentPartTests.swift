import Gossip
import PeerExchange
import PullThrough
import Testing
import Upstream

@Suite("Parents that are members")
struct ParentPartTests {
    private func reply(_ validator: String?, total: Int64? = 700_000, status: Int = 200) -> TunneledResponse {
        let fields = validator.map { [TunneledRequest.Field("ETag", $0)] } ?? []
        return TunneledResponse(status: status, fields: fields, total: total, body: [1])
    }

    @Test func continuesBetweenPartsOnlyForSameFile() {
        for (answers, isOne) in [
            ([nil, nil, nil], true), ([nil, nil, "\"a\""], true), (["\"a\"", "\"a\""], true),
            ([nil, "\"a\"", "\"b\""], false), (["\"a\"", nil], false), (["\"a\"", "\"b\""], false),
        ] as [([String?], Bool)] {
            var parts = BodyParts(reply(answers[0]))
            let taken = answers.dropFirst().map { parts.takes(reply($0)) }
            #expect(taken.allSatisfy(\.self) == isOne, "\(answers)")
        }
        var parts = BodyParts(reply(nil))
        let (other, failed) = (parts.takes(reply(nil, total: 7)), parts.takes(reply(nil, status: 502)))
        #expect(!other && !failed)
    }

    @Test func requestsOnlyNeededBytesFromParent() {
        #expect(TunnelTransport.firstPart(of: .init(start: 0, end: 1)) == 1)
        #expect(TunnelTransport.firstPart(of: .init(start: 5000, end: 7000)) == 2000)
        let usual = TunnelTransport.firstPart(of: nil)
        #expect(usual > 2000 && TunnelTransport.firstPart(of: .init(start: 9, end: nil)) == usual)
        #expect(TunnelTransport.firstPart(of: .init(start: 9, end: 1 << 30)) == usual)
    }

    @Test func prefersNearestReachableParent() throws {
        let nodes = try (0..<4).map { _ in try NodeKey.generate().id }
        let parents = Array(nodes[0...2])
        let order = PeerNetwork.candidates(
            of: parents, unreachable: [nodes[2]], nearest: [nodes[3], nodes[1], nodes[0]])
        #expect(order == [nodes[1], nodes[0]])
        #expect(
            PeerNetwork.candidates(of: parents, unreachable: [nodes[2]], nearest: [nodes[3]]) == [nodes[2]])
        #expect(PeerNetwork.candidates(of: [], unreachable: [], nearest: nodes).isEmpty)
    }

    @Test func denialSuggestsRoleOrLogin() {
        #expect(Upstream.login(at: "cluster:4891").contains("edgenode cluster grant"))
        #expect(Upstream.login(at: "hq.example:4890").contains("upstream.parent_user"))
    }
}

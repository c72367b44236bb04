import ChunkStore
import Foundation
import PeerExchange
import PullThrough
import Support
import Testing

@Suite("Verdicts on peers' statements") struct PeerVerdictTests {
    private struct Said {
        var content: UInt8 = 1
        var access = Visibility.public
        var isTrusted = false
        var isSecondHand = false
    }

    private struct Peers: PeerClient {
        let said: [Said]

        func answers(about name: ReferenceName, orNotFound missing: ReferenceName?, _ survey: PeerSurvey)
            async
            -> [PeerAnswer]
        {
            said.enumerated().map { number, said in
                let reference = Reference(
                    name: name, digest: Digest(of: [said.content]), size: 1, learned: .distantPast,
                    checked: .distantPast, origin: .upstream("upstream"), access: said.access)
                var statement = NameStatement(datedOnly: reference)
                statement.isSecondHand = said.isSecondHand
                return PeerAnswer(
                    statement, from: PeerName("n\(number)"), label: "n\(number)", isNeighbor: true,
                    remedy: said.isTrusted ? nil : .trustZone, sent: ClockReading(wall: 0))
            }
        }

        func whole(_ ask: ContentRequest, limit: Int, waits: Bool) async -> PeerFile? { nil }
        func choose(_ ask: ContentRequest, _ search: SourceSearch) async -> PeerChoice {
            .upstream(lease: nil)
        }
        func sentBadData(_ peer: PeerName, what: String) async {}
    }

    private func resolve(_ said: Said...) async throws -> String {
        switch await Peers(said: said).resolveName(
            try ReferenceName("go/example.com/m@v1.0.0.zip"), clock: .system)
        {
        case .believed(let statement): statement.reference.access == .public ? "public" : "private"
        case .suspected(let holders): "\(holders)"
        case .nothing: "nothing"
        }
    }

    @Test func contentIsPublicOnlyIfAllAgreeingStatementsSaySo() async throws {
        #expect(try await resolve(Said(), Said()) == "public")
        #expect(try await resolve(Said(), Said(access: .private)) == "private")
        #expect(try await resolve(Said(isTrusted: true)) == "public")
        #expect(try await resolve(Said(isTrusted: true), Said(access: .private)) == "private")
        #expect(try await resolve(Said(isTrusted: true), Said(content: 2, access: .private)) == "public")
    }

    @Test func errorReportsDisagreementOnlyIfThereIsOne() async throws {
        #expect(try await resolve(Said()).hasPrefix("n0 has it cached, but a single peer is not trusted"))
        #expect(try await resolve(Said(), Said(content: 2)).contains("do not agree"))
        #expect(try await resolve(Said(), Said(isSecondHand: true)).contains("fewer than two of them"))
    }
}

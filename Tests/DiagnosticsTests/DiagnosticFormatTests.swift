import Gossip
import Support
import Testing

@testable import FleetModel

/// A head office node, and two nodes of the site `shop`.
struct Keys {
    let office: NodeKey
    let node: NodeKey
    let neighbor: NodeKey

    init() throws {
        office = try #require(try NodeKey(seedBytes: Array(repeating: 1, count: 32)))
        node = try #require(try NodeKey(seedBytes: Array(repeating: 2, count: 32)))
        neighbor = try #require(try NodeKey(seedBytes: Array(repeating: 3, count: 32)))
    }

    func request(_ verb: DiagnosticQuery.Verb = .logs, id: UInt8 = 0) throws -> DiagnosticRequest {
        try DiagnosticRequest(
            DiagnosticQuery(verb, site: "shop"), id: Array(repeating: id, count: 16), for: node.id, by: "ada",
            key: office)
    }
}

@Suite struct DiagnosticFormatTests {
    private static let folder =
        "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        + "/Data/releases/diagnostics"

    private let keys: Keys

    init() throws { keys = try Keys() }

    private func fixture(_ name: String) throws -> [UInt8] {
        try #require(try StateFile("\(Self.folder)/\(name)").read())
    }

    @Test func theFixturesAreReadAndWritten() throws {
        let reply = try SyncReply(parsing: try fixture("reply"))
        let request = try keys.request()
        #expect(reply.session == nil && reply.diagnostics == [request.bytes])
        #expect(try reply.encoded == fixture("reply"))
        let line = try #require(
            String(decoding: try fixture("recent.log"), as: UTF8.self).split(separator: "\n").first)
        let answer = try DiagnosticAnswer(parsing: try fixture("answer"), for: request)
        #expect(answer.lines == [try #require(LogLine(parsing: String(line)))])
        #expect(try answer.signed(for: request, key: keys.node) == fixture("answer"))
    }

    @Test func anAnswerCountsOnlyFromItsNodeAndForItsRequest() throws {
        let (request, answer) = (try keys.request(), DiagnosticAnswer(lines: []))
        #expect(
            !DiagnosticAnswer.isAuthentic(try answer.signed(for: request, key: keys.neighbor), for: request))
        #expect(!DiagnosticAnswer.isAuthentic(try fixture("answer"), for: try keys.request(id: 1)))
    }

    @Test func anAnswerWithoutFindingsIsNotHealthy() throws {
        let request = try keys.request(.doctor)
        let bytes = try DiagnosticAnswer(findings: []).signed(for: request, key: keys.node)
        #expect(throws: WireError.self) { try DiagnosticAnswer(parsing: bytes, for: request) }
    }

    @Test func aLargeAnswerKeepsItsNewestLines() throws {
        let padding = String(repeating: "x", count: 1900)
        let lines = (0..<200).compactMap {
            LogLine(parsing: "2026-01-31T08:00:00.000Z info    \($0) \(padding)")
        }
        let request = try keys.request()
        let bytes = try DiagnosticAnswer(lines: lines).signed(for: request, key: keys.node)
        let answer = try DiagnosticAnswer(parsing: bytes, for: request)
        #expect(answer.truncated == true && answer.lines?.last == lines.last)
    }

    @Test func everyChangeOfARequestIsRefused() throws {
        let bytes = try keys.request().bytes
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 1
            #expect((try? DiagnosticRequest(parsing: changed)) == nil, "byte \(index)")
            #expect((try? DiagnosticRequest(parsing: Array(bytes.prefix(index)))) == nil, "length \(index)")
        }
    }
}

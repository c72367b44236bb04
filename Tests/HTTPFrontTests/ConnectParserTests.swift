import ServerTesting
import Testing

@testable import HTTPFront

@Suite("CONNECT requests")
struct ConnectParserTests {
    @Test(arguments: [
        ("CONNECT Quay.io:443 HTTP/1.1\r\nHost: quay.io:443\r\n\r\n", "quay.io:443"),
        ("CONNECT [::1]:5000 HTTP/1.0\r\n\r\n", "[::1]:5000"),
    ])
    func stopsAtTheEndOfTheHead(head: String, authority: String) {
        var parser = ConnectParser()
        let (outcome, consumed) = parser.append((head + "\u{16}\u{3}\r\n\r\n").utf8)
        #expect(outcome == .complete(authority: authority))
        #expect(consumed == head.utf8.count)
    }

    @Test(arguments: [
        ("proxy-AUTHORIZATION: Bearer Ab1", "Ab1"), ("Proxy-Authorization: Basic Ab1", nil),
        ("X: Proxy-Authorization: Bearer Ab1", nil),
    ])
    func readsABearerToken(line: String, token: String?) {
        var parser = ConnectParser()
        _ = parser.append("CONNECT a:1 HTTP/1.1\r\n\(line)\r\nHost: a:1\r\n\r\n".utf8)
        #expect(parser.bearerToken == token)
    }

    @Test(arguments: [
        "CONNECT quay.io HTTP/1.1\r\n\r\n", "CONNECT a:1 HTTP/2.0\r\n\r\n", "CONNECT  a:1 HTTP/1.1\r\n\r\n",
        "CONNECT a:1/b HTTP/1.1\r\n\r\n", "CONNECT é:1 HTTP/1.1\r\n\r\n", "CONNECT a:1 HTTP/1.1\n",
        "COPY a:1 HTTP/1.1\r\n\r\n", "\n",
        "CONNECT a:1 HTTP/1.1\r\nX: " + String(repeating: "y", count: 4096),
    ])
    func rejectsMalformedHeads(head: String) {
        var parser = ConnectParser()
        let outcome = parser.append(head.utf8).outcome
        #expect(outcome == .malformed)
    }

    @Test func survivesMutatedHeads() {
        let seed = UInt64.random(in: .min ... .max)
        print("seed \(seed)")
        var random = SeededRandom(seed: seed)
        for _ in 0..<500 {
            var bytes = Array("CONNECT a.example:443 HTTP/1.1\r\nHost: a\r\n\r\nrest".utf8)
            for _ in 0..<Int.random(in: 0...3, using: &random) {
                bytes[Int.random(in: bytes.indices, using: &random)] =
                    Array("\r\n :[\0é".utf8).randomElement(using: &random) ?? 0
            }
            HTTPFuzzDriver.checkConnect(bytes, step: Int.random(in: 1...9, using: &random))
        }
    }
}

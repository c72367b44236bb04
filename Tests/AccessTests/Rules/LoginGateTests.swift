import Access
import HTTPFront
import NIOCore
import Testing
import Upstream

@testable import ProxyTestSupport

@Suite("Login gate") struct LoginGateTests {
    private struct Content: Responder {
        func respond(to request: Request) -> Answer { .now(.text(.ok, "content")) }
    }

    struct Case: Sendable, CustomTestStringConvertible {
        let address: String
        let headers: [String: String]
        let passes: Bool
        var testDescription: String { "\(address) \(headers)" }

        init(_ address: String, _ headers: [String: String] = [:], passes: Bool) {
            (self.address, self.headers, self.passes) = (address, headers, passes)
        }
    }

    /// The only trusted proxy is 10.0.0.1.
    static let cases: [Case] = [
        Case("127.0.0.1", passes: true), Case("192.168.1.9", passes: true), Case("fd00::9", passes: true),
        Case("::ffff:10.0.0.9", passes: true), Case("198.51.100.7", passes: false),
        Case("100.64.0.9", passes: false), Case("2001:db8::9", passes: false),
        Case("::ffff:198.51.100.7", passes: false),
        Case("198.51.100.7", ["X-Forwarded-For": "10.0.0.9"], passes: false),
        Case("198.51.100.7", ["Authorization": Credentials.header("ci")], passes: true),
        Case("198.51.100.7", ["Authorization": Credentials.header("alice")], passes: true),
        Case("198.51.100.7", ["Authorization": Credentials.basic("alice", "wrong")], passes: false),
        Case("198.51.100.7", ["Authorization": Credentials.header("stranger")], passes: false),
        Case("127.0.0.1", ["X-Forwarded-For": "127.0.0.1"], passes: false),
        Case("10.0.0.2", ["X-Forwarded-For": "10.0.0.2:4000"], passes: false),
        Case("10.0.0.2", ["Forwarded": "for=10.0.0.9"], passes: false),
        Case("10.0.0.2", ["X-Real-IP": "10.0.0.9"], passes: false),
        Case("10.0.0.2", ["X-Forwarded-Proto": "https"], passes: false),
        Case("10.0.0.2", ["Via": "1.1 proxy"], passes: false),
        Case("10.0.0.2", ["Via": "1.1 edgenode-abc (shop)"], passes: true),
        Case("10.0.0.1", passes: false), Case("10.0.0.1", ["X-Forwarded-For": "unknown"], passes: false),
        Case("10.0.0.1", ["X-Forwarded-For": "10.0.0.9", "Via": "1.1 proxy"], passes: true),
        Case("10.0.0.1", ["X-Forwarded-For": "10.0.0.9, 10.0.0.1"], passes: true),
        Case("10.0.0.1", ["X-Forwarded-For": "10.0.0.9, 198.51.100.7"], passes: false),
        Case("10.0.0.1", ["X-Forwarded-For": "198.51.100.7, 10.0.0.2"], passes: false),
        Case("10.0.0.1", ["X-Forwarded-For": "10.0.0.2, 198.51.100.7, 10.0.0.2"], passes: false),
    ]

    @Test(arguments: cases) func passesOnlyLoginsAndKnownPrivateAddresses(_ test: Case) async throws {
        var request = Request(
            target: "/", remoteAddress: try SocketAddress(ipAddress: test.address, port: 4000), isSecure: true
        )
        for (name, value) in test.headers { request.headers.add(name, value) }
        let proxy = try #require(IPNetwork("10.0.0.1"))
        let networks = IPNetwork.privateRanges.compactMap { IPNetwork($0) }
        let code = try await withRules(
            [], { $0.anonymousNetworks = networks },
            { access in
                let gate = LoginGate(Content(), access: access) { .text($0.status, $0.reason) }
                return await TrustedProxyResponder(gate, proxies: [proxy]).respond(to: request).response()
                    .status.code
            })
        #expect(code == (test.passes ? 200 : 401))
    }
}

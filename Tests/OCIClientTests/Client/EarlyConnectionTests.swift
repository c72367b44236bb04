import OCIClient
import ServerTesting
import Support
import Testing

@testable import ProxyTestSupport

@Suite struct EarlyConnectionTests {
    @Test func connectsToTheRegistryWhileATokenIsFetched() async throws {
        let digest = Digest(of: [1])
        let gate = FaultUpstream.Gate()
        let clock = ManualClock()
        try await FaultUpstream.serving { asked in
            (asked.path.contains("two") ? [.wait(gate)] : []) + [.send(.answer(200, #"{"token":"t"}"#))]
        } _: { tokens in
            let challenge = #"WWW-Authenticate: Bearer realm="\#(tokens.url)/token",service="s""#
            try await FaultUpstream.serving { asked in
                asked.headers["authorization"] == nil
                    ? [.send(.head(401, [challenge, "Content-Length: 0"]))]
                    : [.send(.head(200, ["Docker-Content-Digest: \(digest)", "Content-Length: 8"]))]
            } _: { registry in
                try await TestRegistryClient.running([registry.url], permitted: [tokens.url], clock: clock) {
                    node in
                    _ = try await node.head("one")
                    _ = try await node.head("other")
                    #expect(registry.count("/v2/") == 0, "its connection is still open")
                    clock.advance(by: .seconds(60))
                    async let found = node.head("two").digest
                    try await waitUntil { registry.count("/v2/") == 1 }
                    gate.open()
                    #expect(try await found == digest)
                }
            }
        }
    }
}

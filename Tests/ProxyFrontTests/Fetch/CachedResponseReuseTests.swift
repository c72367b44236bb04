import ChunkStore
import HTTPFront
import ProxyFront
import ServerTesting
import Support
import Testing

@testable import ProxyTestSupport

@Suite struct CachedResponseReuseTests {
    private static let path = "/github.com/!burnt!sushi/toml/@v/v1.4.0.mod"
    private static let zip = "/github.com/!burnt!sushi/toml/@v/v1.4.0.zip"

    /// Runs a node that holds the files of a module, and gives what allows its answer to be given again.
    private static func holding(
        _ path: String, _ body: (TestNode, any ResponseReuse, ReferenceName) async throws -> Void
    ) async throws {
        try await FaultUpstream.serving(EndpointTests.site) { upstream in
            try await TestNode.running(TestNode.Settings(upstream.url)) { node in
                _ = await node.get(path)
                try await node.waitUntilQuiet()
                // The first hit of a list checks whether its newest version depends on the upstream.
                if path.hasSuffix("/list") { _ = await node.get(path) }
                var request = Request(target: path)
                guard case .now(let once) = node.responder.respond(to: request) else {
                    throw NeverHappened()
                }
                #expect(once.reuse == nil)
                request.wantsReuse = true
                guard case .now(let again) = node.responder.respond(to: request) else {
                    throw NeverHappened()
                }
                let file = path.split(separator: "/").last.map(String.init) ?? ""
                let name = try ReferenceName("go/github.com/BurntSushi/toml@\(file)")
                try await body(node, try #require(again.reuse), name)
            }
        }
    }

    @Test func referenceChangeInvalidatesCachedResponse() async throws {
        try await Self.holding(Self.path) { node, reuse, name in
            #expect(reuse.use(for: nil))
            #expect(reuse.use(for: nil))
            var reference = try #require(try await node.store.reference(name))
            reference.origin = .upstream("elsewhere")
            try await node.store.setReference(reference)
            #expect(!reuse.use(for: nil))
        }
    }

    @Test func blobRemovalInvalidatesCachedResponse() async throws {
        try await Self.holding(Self.path) { node, reuse, name in
            let reference = try #require(try await node.store.reference(name))
            #expect(reuse.use(for: nil))
            try await node.store.remove(reference.digest, because: "test")
            #expect(!reuse.use(for: nil))
        }
    }

    @Test(arguments: [(path, true), ("/github.com/!burnt!sushi/toml/@v/list", false)])
    func onlyImmutableResponsesAreReusedLongTerm(_ path: String, _ isLasting: Bool) async throws {
        try await Self.holding(path) { _, reuse, _ in #expect(reuse.isLasting == isLasting) }
    }

    @Test func aZipIsRecordedForEachClientThatGetsIt() async throws {
        try await Self.holding(Self.zip) { node, reuse, _ in
            let before = node.audit.events.count
            #expect(reuse.use(for: "192.0.2.1"))
            #expect(reuse.use(for: "192.0.2.2"))
            let events = node.audit.events[before...]
            #expect(events.map(\.client) == ["192.0.2.1", "192.0.2.2"])
            #expect(events.allSatisfy { $0.action == .allow && $0.subject.hasSuffix("toml@v1.4.0.zip") })
            #expect(events.allSatisfy { $0.digest?.hasPrefix("h1:") == true })
        }
    }
}

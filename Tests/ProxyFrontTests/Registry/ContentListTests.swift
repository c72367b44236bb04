import HTTPFront
import ProxyFront
import ServerTesting
import Support
import Testing
import Upstream

@testable import ProxyTestSupport

/// Lists that are held and past their time.
@Suite("Cached lists") struct ContentListTests {
    private static let repository = "quay.io/corp/app"
    private static let node = UpstreamCredential.basic(user: "node", password: "pw")
    private static let alice = UpstreamCredential.basic(user: "alice", password: "secret")
    private let image = TestImage("listed")
    private let path = "/v2/\(repository)/tags/list"
    private let insider: Headers = ["Authorization": "insider"]
    private let client: Headers = ["Authorization": "alice"]

    private static func listing(_ tags: String...) -> String {
        let list = tags.map { "\"\($0)\"" }.joined(separator: ",")
        return #"{"name":"\#(repository)","tags":[\#(list)]}"#
    }

    /// - Parameter secret: opens the repository; nil = it is open to everybody.
    private func onHeldList(
        _ secret: UpstreamCredential? = nil, headers: Headers = [:], refreshTimeout: Duration = .seconds(60),
        _ body: (RegistryNode, FakeRegistry) async throws -> Void
    ) async throws {
        let registry = FakeRegistry(nodeCredential: Self.node)
        registry.change(Self.repository) { contents in
            image.add(to: &contents, tags: ["1"])
            contents.secret = secret
        }
        let settings = try RegistryNode.Settings.with {
            $0.access = ScriptedAccess(insiders: ["insider"])
            $0.front = { $0.refreshTimeout = refreshTimeout }
        }
        try await RegistryNode.running(registry, settings) { node in
            #expect(await node.ask(path, headers: headers).text == Self.listing("1"))
            node.clock.advance(seconds: 61)
            try await body(node, registry)
        }
    }

    @Test func noCacheRequestRefreshesFreshList() async throws {
        try await onHeldList { node, registry in
            #expect(await node.ask(path).text == Self.listing("1"))
            registry.change(Self.repository) { $0.tags["2"] = image.digest }
            #expect(await node.ask(path).text == Self.listing("1"))
            _ = await node.ask(path, headers: ["Cache-Control": "no-cache"])
            // Behind the answer, where the registry takes long.
            try await waitUntil { await node.ask(path).text == Self.listing("1", "2") }
        }
    }

    @Test func servesStaleListWhenRegistryIsSlow() async throws {
        let gate = FaultUpstream.Gate()
        try await onHeldList(refreshTimeout: .milliseconds(200)) { node, registry in
            registry.change(Self.repository) { $0.tags["2"] = image.digest }
            registry.fail { $0.silence = gate }
            for _ in 0..<2 {
                let got = await node.ask(path)
                #expect(got.text == Self.listing("1"))
                #expect(got.headers["Warning"]?.hasPrefix("299 - ") == true)
            }
            gate.open()
            try await waitUntil { await node.ask(path).text == Self.listing("1", "2") }
            #expect(registry.count("TAGS") == 2)
        }
    }

    @Test func usesClientCredentialAfterRepositoryBecomesPrivate() async throws {
        try await onHeldList(headers: client) { node, registry in
            try await node.cacheAnotherPublicRepository(of: "quay.io", in: registry)
            registry.change(Self.repository) { $0.secret = Self.alice }
            #expect(await node.ask(path, headers: client).text == Self.listing("1"))
            #expect(registry.asked.last == "TAGS \(Self.repository) client alice")
            #expect(await node.ask(path).status == 401)
        }
    }

    @Test func cachedListsOutliveNodeLogin() async throws {
        try await onHeldList(Self.node, headers: insider) { node, registry in
            registry.change(Self.repository) { $0.secret = .basic(user: "node", password: "new") }
            let got = await node.ask(path, headers: insider)
            #expect(got.text == Self.listing("1"))
            #expect(got.headers["Warning"]?.contains("401") == true)
            #expect(await node.ask(path).status == 401)
        }
    }
}

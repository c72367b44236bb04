import ChunkStore
import OCI
import ProxyFront
import Support
import Testing
import Upstream

@testable import ProxyTestSupport

@Suite struct OfflineTests {
    private let image = TestImage("offline", layerSizes: [100_000, 300])

    private func pulled(_ directory: String, _ registry: FakeRegistry) async throws {
        registry.change("docker.io/library/app") { image.add(to: &$0, tags: ["1", "2"]) }
        try await RegistryNode.running(registry, try .with { $0.directory = directory }) { node in
            try await node.pull("app", "1", image)
        }
    }

    @Test func servesCachedImageOfflineAfterRestart() async throws {
        let directory = TestNode.temporaryDirectory()
        defer { TestNode.remove(directory) }
        let registry = FakeRegistry()
        try await pulled(directory, registry)
        registry.goDown()
        registry.forgetAsked()
        try await RegistryNode.running(registry, try .with { $0.directory = directory }) { node in
            try await node.pull("app", "1", image)
            try await node.pull("docker.io/library/app", "\(image.digest)", image)
            #expect(registry.asked.isEmpty)
            node.clock.advance(seconds: 100_000)
            try await node.pull("app", "1", image)
            let tags = await node.ask("/v2/app/tags/list")
            #expect(tags.text == #"{"name":"app","tags":["1"]}"#)
            #expect(tags.headers["Warning"]?.hasPrefix("299 - ") == true)
        }
    }

    @Test(
        arguments: [
            ("app/manifests/3", "ns=docker.io", 404, "MANIFEST_UNKNOWN"),
            ("app/manifests/3", nil, 503, "UNAVAILABLE"),
            ("other/blobs/sha256:\(String(repeating: "0", count: 64))", "ns=docker.io", 404, "BLOB_UNKNOWN"),
            ("other/blobs/sha256:\(String(repeating: "0", count: 64))", nil, 404, "BLOB_UNKNOWN"),
            ("other/tags/list", nil, 503, "UNAVAILABLE"),
        ] as [(String, String?, Int, String)])
    func offlineCacheMissReportsReason(path: String, query: String?, status: Int, code: String) async throws {
        let registry = FakeRegistry()
        registry.goDown()
        try await RegistryNode.running(registry) { node in
            let got = await node.ask("/v2/\(path)\(query.map { "?\($0)" } ?? "")")
            #expect(got.status == status)
            #expect(got.code == code)
            #expect(got.text.contains("connection refused"))
            if status == 503 { #expect(got.headers["Retry-After"] == "5") }
        }
    }

    enum Since: CaseIterable {
        case lookedAt, lookedAtTwice, pulled, pulledAndEvicted, formerRemoved, tagRemoved, merelyFailing
    }

    @Test(arguments: Since.allCases)
    func movedTagFallsBackToLastPullableImage(_ since: Since) async throws {
        let registry = FakeRegistry()
        registry.change("docker.io/library/app") { image.add(to: &$0, tags: ["1"]) }
        try await RegistryNode.running(registry) { node in
            try await node.pull("app", "1", image)
            var newest = image
            for seed in since == .lookedAtTwice ? ["second", "third"] : ["second"] {
                let next = TestImage(seed)
                registry.change("docker.io/library/app") { next.add(to: &$0, tags: ["1"]) }
                node.clock.advance(seconds: 301)
                let head = await node.ask("/v2/app/manifests/1", .head)
                #expect(head.headers["Docker-Content-Digest"] == "\(next.digest)")
                newest = next
            }
            if since == .pulled || since == .pulledAndEvicted { try await node.pull("app", "1", newest) }
            if since == .tagRemoved {
                try await node.store.removeReference(ReferenceName("oci/docker.io/library/app:1"))
            }
            if since == .tagRemoved || since == .pulledAndEvicted {
                node.clock.advance(seconds: 301)
                #expect(await node.ask("/v2/app/manifests/1").body == newest.manifest)
            }
            if since == .pulledAndEvicted {
                try await node.store.remove(newest.layerDigest(), because: "a test")
            }
            try await node.waitUntilQuiet()
            if since == .formerRemoved { try await node.store.remove(image.layerDigest(), because: "a test") }
            registry.goDown()
            if since == .merelyFailing { registry.fail { $0.everything = FakeRegistry.refused(500) } }
            registry.fail { $0.backoffs = since == .lookedAtTwice }
            node.clock.advance(seconds: 301)
            let got = await node.ask("/v2/app/manifests/1")
            let isFormer = since == .lookedAt || since == .lookedAtTwice
            #expect(got.body == (isFormer ? image : newest).manifest)
            #expect(got.headers["Warning"] != nil)
            if isFormer { try await node.pull("app", "1", image) }

            registry.comeBack()
            registry.fail { $0.backoffs = false }
            try await node.pull("app", "1", newest)
        }
    }

    @Test func cachesAbsenceOfImageSignature() async throws {
        let directory = TestNode.temporaryDirectory()
        defer { TestNode.remove(directory) }
        let registry = FakeRegistry()
        try await pulled(directory, registry)
        func ask(_ tag: String) async throws -> Int {
            try await RegistryNode.running(registry, try .with { $0.directory = directory }) { node in
                await node.ask("/v2/app/manifests/\(tag)").status
            }
        }
        let signature = "sha256-\(image.digest.hex).sig"
        #expect(try await [ask(signature), ask("3")] == [404, 404])
        registry.goDown()
        #expect(try await [ask(signature), ask("3")] == [404, 503])
    }

    @Test func exhaustedRateLimitReturns404ToMirrorClients() async throws {
        let registry = FakeRegistry()
        registry.fail {
            $0.everything = .refused(UpstreamErrorResponse(upstream: "hub", status: 429, retryAfter: "77"))
        }
        try await RegistryNode.running(registry) { node in
            let mirrored = await node.ask("/v2/app/manifests/1?ns=docker.io")
            #expect(mirrored.status == 404)
            #expect(mirrored.text.contains("rate limit of hub is exhausted; try again in 77 s"))
            let named = await node.ask("/v2/app/manifests/1")
            #expect(named.status == 503)
            #expect(named.code == "TOOMANYREQUESTS")
            #expect(named.headers["Retry-After"] == "77")
        }
    }

    @Test func mergesStaleListsWithCachedContent() async throws {
        let registry = FakeRegistry()
        registry.change("docker.io/library/app") { image.add(to: &$0, tags: ["1", "2"]) }
        try await RegistryNode.running(registry) { node in
            #expect(await node.ask("/v2/app/tags/list").text == #"{"name":"app","tags":["1","2"]}"#)
            #expect(await node.ask("/v2/app/tags/list").status == 200)
            #expect(registry.count("TAGS") == 1)
            registry.change("docker.io/library/app") { $0.tags["3"] = image.digest }
            _ = await node.ask("/v2/app/manifests/3")
            registry.goDown()
            node.clock.advance(seconds: 61)
            let got = await node.ask("/v2/app/tags/list")
            #expect(got.text == #"{"name":"app","tags":["1","2","3"]}"#)
            #expect(got.headers["Age"] == "61")
            #expect(got.headers["Warning"] != nil)
        }
    }

    @Test func listsCachedManifestsAsReferrersOffline() async throws {
        let signature = TestImage("s", layerSizes: [9], artifactType: "application/vnd.x", subject: image)
        let registry = FakeRegistry()
        registry.change("docker.io/library/app") { contents in
            image.add(to: &contents, tags: ["1"])
            signature.add(to: &contents)
        }
        try await RegistryNode.running(registry) { node in
            _ = await node.ask("/v2/app/manifests/\(signature.digest)")
            registry.goDown()
            let got = await node.ask("/v2/app/referrers/\(image.digest)?artifactType=application/vnd.x")
            #expect(got.status == 200)
            let index = try Manifest(parsing: got.body)
            #expect(index.manifests.map(\.digest) == [signature.digest])
            #expect(index.manifests.first?.artifactType == "application/vnd.x")
            #expect(got.headers["Warning"]?.hasPrefix("299 - ") == true)
            // Nobody can say now that nothing refers to it.
            let unknown = await node.ask("/v2/app/referrers/\(signature.digest)")
            #expect(unknown.status == 503)
            #expect(await node.ask("/v2/app/referrers/\(signature.digest)?ns=docker.io").status == 404)
        }
    }
}

import ChunkStore
import ProxyFront
import Support
import Testing

@testable import ProxyTestSupport

/// Tags of repositories that not everybody may have.
extension PrivateContentTests {
    private var path: String { "/v2/quay.io/corp/app/manifests/1" }

    @Test func pinnedTagStaysFixedForAllClients() async throws {
        try await onPrivate(Self.node) { node, registry in
            #expect(await node.ask(path, headers: insider).status == 200)
            try await node.store.pin("oci/quay.io/corp/app:1")
            registry.change("quay.io/corp/app") { contents in
                TestImage("next").add(to: &contents, tags: ["1"])
                contents.secret = nil
            }
            node.clock.advance(seconds: 1000)
            for headers in [[:], client, insider] {
                #expect(await node.ask(path, headers: headers).body == image.manifest)
            }
        }
    }

    @Test func acceptsValidCredentialImmediatelyAfterRepositoryBecomesPrivate() async throws {
        try await onPrivate(nil) { node, registry in
            #expect(await node.ask(path, headers: client).status == 200)
            try await node.cacheAnotherPublicRepository(of: "quay.io", in: registry)
            registry.change("quay.io/corp/app") { $0.secret = Self.alice }
            node.clock.advance(seconds: 1000)
            #expect(await node.ask(path, headers: client).body == image.manifest)
            for _ in 0..<2 { #expect(await node.ask(path).status == 401, "and nobody else has it any more") }
            #expect(await node.ask(path, headers: client).status == 200)
            #expect(await node.ask(path).status == 401)
        }
    }

    @Test func deletedTagDoesNotInvalidateCredential() async throws {
        try await onPrivate(Self.alice) { node, registry in
            #expect(await node.ask(path, headers: client).status == 200)
            registry.change("quay.io/corp/app") { $0.tags = [:] }
            node.clock.advance(seconds: 1000)
            #expect(await node.ask(path, headers: client).status == 404)
            let digest = "/v2/quay.io/corp/app/manifests/\(image.digest)"
            #expect(await node.ask(digest, headers: client).body == image.manifest)
            registry.goDown()
            #expect(await node.ask(path, headers: client).status != 200, "it stays gone")
        }
    }

    @Test func doesNotReuseAuthenticatedNotFoundDuringOutage() async throws {
        try await onPrivate(Self.alice) { node, registry in
            let signature = "/v2/quay.io/corp/app/manifests/sha256-\(image.digest.hex).sig"
            #expect(await node.ask(path, headers: client).status == 200)
            #expect(await node.ask(signature, headers: client).status == 404)
            registry.goDown()
            #expect(await node.ask(signature, headers: client).status == 503)
        }
    }

    @Test func reportsRestrictedCachedContentAsPrivateDuringOutage() async throws {
        try await onPrivate(Self.node) { node, registry in
            #expect(await node.ask(path, headers: insider).status == 200)
            registry.goDown()
            for path in [path, "/v2/quay.io/corp/app/manifests/\(image.digest)"] {
                #expect(await node.ask(path).status == 401)
            }
        }
    }

    @Test func expiredNodeLoginKeepsCachedContentAvailable() async throws {
        try await onPrivate(Self.node) { node, registry in
            #expect(await node.ask(path, headers: insider).status == 200)
            registry.change("quay.io/corp/app") { $0.secret = .basic(user: "node", password: "new") }
            node.clock.advance(seconds: 1000)
            let got = await node.ask(path, headers: insider)
            #expect(got.body == image.manifest)
            #expect(got.headers["Warning"]?.contains("401") == true)
        }
    }
}

import Access
import ChunkStore
import Gossip
import HTTPFront
import OCI
import PeerExchange
import ProxyFront
import PullThrough
import ServerTesting
import Support
import Synchronization
import Testing
import Upstream

@testable import ProxyTestSupport

/// Images between nodes: digests from peers, tags by upstream's word, privacy by repository.
@Suite("Images from peers") struct ImagePeersTests {
    private let image = TestImage("peers", layerSizes: [300_000, 3000])
    private static let secret = UpstreamCredential.basic(user: "node", password: "pw")
    private let insider: Headers = ["Authorization": "insider"]

    private func nodes(
        _ count: Int, on mesh: PeerMesh, _ registry: FakeRegistry, policy: any PolicyControl,
        with started: [RegistryNode] = [], _ body: ([RegistryNode]) async throws -> Void
    ) async throws {
        guard started.count < count else { return try await body(started) }
        let number = started.count + 1
        let settings = try RegistryNode.Settings.with {
            $0.access = ScriptedAccess(insiders: ["insider"])
            $0.policy = policy
            $0.peers = { _ in mesh.reach(of: number) }
        }
        try await RegistryNode.running(registry, settings) { node in
            mesh.add(number, node.coordinator)
            try await nodes(count, on: mesh, registry, policy: policy, with: started + [node], body)
        }
    }

    private func cluster(
        _ count: Int, secret: UpstreamCredential? = nil, policy: any PolicyControl = NoPolicy(),
        _ body: (PeerMesh, FakeRegistry, [RegistryNode]) async throws -> Void
    ) async throws {
        let registry = FakeRegistry(nodeCredential: Self.secret)
        registry.change("quay.io/team/app") { contents in
            image.add(to: &contents, tags: ["1"])
            contents.secret = secret
        }
        let mesh = PeerMesh()
        try await nodes(count, on: mesh, registry, policy: policy) { try await body(mesh, registry, $0) }
    }

    @Test func secondNodeUsesUpstreamOnlyToResolveTag() async throws {
        try await cluster(2) { mesh, registry, nodes in
            try await nodes[0].pull("quay.io/team/app", "1", image)
            registry.forgetAsked()
            let sent = registry.sent
            try await nodes[1].pull("quay.io/team/app", "1", image)
            #expect(registry.asked == ["HEAD quay.io/team/app:1 anonymous"])
            #expect(registry.sent == sent)
        }
    }

    @Test func reportsPeerAsSourceOfBlobAndManifest() async throws {
        try await cluster(2) { mesh, registry, nodes in
            try await nodes[0].pull("quay.io/team/app", "1", image)
            let path = "/v2/quay.io/team/app/blobs/\(image.layerDigest())"
            #expect(await nodes[1].response(path).0.servedFrom == .peer)
            let manifest = "/v2/quay.io/team/app/manifests/\(image.digest)"
            #expect(await nodes[1].response(manifest).0.servedFrom == .peer)
        }
    }

    @Test func resumesFromPeerAfterUpstreamFailure() async throws {
        try await cluster(2) { mesh, registry, nodes in
            let path = "/v2/quay.io/team/app/blobs/\(image.layerDigest())"
            mesh.change(1) { $0.isStopped = true }
            _ = await nodes[0].ask(path)
            try await nodes[0].waitUntilQuiet()
            let gate = FaultUpstream.Gate()
            registry.fail {
                $0.cutAfter = 100_000
                $0.cuts = 1
                $0.gate = gate
            }
            async let got = nodes[1].ask(path)
            try await waitUntil { registry.count("GET blob quay.io/team/app@\(image.layerDigest())") == 2 }
            mesh.change(1) { $0.isStopped = false }
            gate.open()
            #expect(await got.body == image.layers[0])
            #expect(registry.count("GET blob") == 2)
            #expect(mesh.given(by: 1) == 1)
        }
    }

    @Test func rejectsCorruptManifestAndReportsPeer() async throws {
        try await cluster(2) { mesh, registry, nodes in
            try await nodes[0].pull("quay.io/team/app", "1", image)
            mesh.change(1) { $0.badDataCount = true }
            let got = await nodes[1].ask("/v2/quay.io/team/app/manifests/1")
            #expect(got.body == image.manifest)
            #expect(mesh.blamed.count == 1)
            let path = "/v2/quay.io/team/app/blobs/\(image.layerDigest())"
            let first = await nodes[1].ask(path)
            #expect(!first.isComplete)
            let second = await nodes[1].ask(path)
            #expect(second.isComplete && second.body == image.layers[0])
        }
    }

    // MARK: tags

    @Test(arguments: [1, 2]) func resolvesTagWhenTwoPeersAgree(holders: Int) async throws {
        try await cluster(3) { mesh, registry, nodes in
            for node in nodes.prefix(holders) { try await node.pull("quay.io/team/app", "1", image) }
            registry.goDown()
            let got = await nodes[2].ask("/v2/quay.io/team/app/manifests/1")
            #expect((got.status == 200) == (holders == 2))
            if holders == 2 {
                #expect(got.body == image.manifest && got.headers["Warning"] != nil)
                try await nodes[2].pull("quay.io/team/app", "1", image)
                // A tag by others' word is nobody's statement.
                let identity = mesh.identity(of: 1)
                let content = StoreContent(nodes[2].coordinator, names: .all(), logger: .init(label: "test"))
                let name = try ReferenceName("oci/quay.io/team/app:1")
                #expect(await content.statement(for: name, for: identity) == nil)
            }
        }
    }

    @Test func appliesPolicyToPeerStatements() async throws {
        let isDenied = Mutex(false)
        let digest = image.digest
        let policy = ScriptedPolicy { subject in
            guard case .image(_, _, let found) = subject else { return false }
            return found == digest && isDenied.withLock { $0 }
        }
        try await cluster(3, policy: policy) { mesh, registry, nodes in
            for node in nodes.prefix(2) { try await node.pull("quay.io/team/app", "1", image) }
            isDenied.withLock { $0 = true }
            registry.goDown()
            #expect(await nodes[2].ask("/v2/quay.io/team/app/manifests/1").status == 403)
        }
    }

    @Test func trustsSinglePeerWithResolverRole() async throws {
        try await cluster(2) { mesh, registry, nodes in
            try await nodes[0].pull("quay.io/team/app", "1", image)
            mesh.change(1) { $0.roles = .resolver }
            registry.goDown()
            try await nodes[1].pull("quay.io/team/app", "1", image)
        }
    }

    @Test func prefersNewerStatementsToOwnCachedTag() async throws {
        let newer = TestImage("newer", layerSizes: [1000])
        try await cluster(3) { mesh, registry, nodes in
            try await nodes[2].pull("quay.io/team/app", "1", image)
            registry.change("quay.io/team/app") { newer.add(to: &$0, tags: ["1"]) }
            for node in nodes.prefix(2) { try await node.pull("quay.io/team/app", "1", newer) }
            registry.goDown()
            nodes[2].clock.advance(seconds: 100_000)
            #expect(await nodes[2].ask("/v2/quay.io/team/app/manifests/1").body == newer.manifest)
        }
    }

    @Test func peerStatementsDoNotOverwriteConcurrentUpstreamResponse() async throws {
        let newer = TestImage("newer", layerSizes: [1000])
        try await cluster(3) { mesh, registry, nodes in
            for node in nodes.prefix(2) { try await node.pull("quay.io/team/app", "1", image) }
            registry.change("quay.io/team/app") { newer.add(to: &$0, tags: ["1", "2"]) }
            try await nodes[2].pull("quay.io/team/app", "2", newer)
            registry.goDown()
            let (store, name) = (nodes[2].store, try ReferenceName("oci/quay.io/team/app:1"))
            let said = try #require(try await store.reference(ReferenceName("oci/quay.io/team/app:2")))
            mesh.change(3) { faults in
                faults.meanwhile = {
                    var own = said
                    own.name = name
                    try? await store.setReference(own)
                }
            }
            #expect(await nodes[2].ask("/v2/quay.io/team/app/manifests/1").status == 200)
            #expect(try await store.reference(name)?.digest == said.digest)
            mesh.change(3) { $0.meanwhile = nil }
            #expect(await nodes[2].ask("/v2/quay.io/team/app/manifests/1").body == newer.manifest)
        }
    }

    @Test(arguments: [false, true]) func upstreamConfirmationReplacesPeerProvenance(moves: Bool)
        async throws
    {
        let newer = TestImage("newer", layerSizes: [1000])
        try await cluster(3) { mesh, registry, nodes in
            for node in nodes.prefix(2) { try await node.pull("quay.io/team/app", "1", image) }
            registry.goDown()
            try await nodes[2].pull("quay.io/team/app", "1", image)
            let (store, name) = (nodes[2].store, try ReferenceName("oci/quay.io/team/app:1"))
            #expect(try await store.reference(name)?.isFromPeers == true)
            registry.comeBack()
            if moves {
                // The manifest comes from a peer, the tag's new word from upstream.
                registry.change("quay.io/team/app") { newer.add(to: &$0, tags: ["1", "2"]) }
                try await nodes[0].pull("quay.io/team/app", "2", newer)
                let link = "/v2/quay.io/team/app/manifests/\(newer.digest)"
                #expect(await nodes[2].ask(link).status == 200)
            }
            nodes[2].clock.advance(seconds: 100_000)
            let wanted = moves ? newer.manifest : image.manifest
            #expect(await nodes[2].ask("/v2/quay.io/team/app/manifests/1").body == wanted)
            #expect(try await store.reference(name)?.isFromPeers == false)
        }
    }

    // MARK: lists

    private var signature: TestImage {
        TestImage("signature", artifactType: "application/x.signature", subject: image)
    }
    private static let tagList = "/v2/quay.io/team/app/tags/list"
    private var lists: [(path: String, has: String)] {
        [
            (Self.tagList, #""tags":["1"]"#),
            ("/v2/quay.io/team/app/referrers/\(image.digest)", "\(signature.digest)"),
        ]
    }

    /// Nodes of which the last has not asked for the lists that the others have, and no upstream any more.
    private func afterListing(
        _ count: Int, secret: UpstreamCredential? = nil, headers: Headers = [:],
        _ body: (PeerMesh, FakeRegistry, [RegistryNode]) async throws -> Void
    ) async throws {
        try await cluster(count, secret: secret) { mesh, registry, nodes in
            registry.change("quay.io/team/app") { contents in
                contents.referrers[image.digest] = [
                    Descriptor(
                        mediaType: signature.type, digest: signature.digest,
                        size: Int64(signature.manifest.count), artifactType: "application/x.signature")
                ]
            }
            for node in nodes.dropLast() {
                for (path, has) in lists {
                    #expect(await node.ask(path, headers: headers).text.contains(has), "\(path)")
                }
            }
            registry.goDown()
            try await body(mesh, registry, nodes)
        }
    }

    @Test(arguments: [1, 2]) func acceptsListWhenTwoPeersAgree(holders: Int) async throws {
        try await afterListing(holders + 1) { _, _, nodes in
            for (path, has) in lists {
                let got = await nodes[holders].ask(path)
                #expect(got.status == (holders == 2 ? 200 : 503), "\(path)")
                #expect(got.text.contains(holders == 2 ? has : "edgenode cluster grant node 1 resolver"))
                #expect((got.headers["Warning"] != nil) == (holders == 2), "\(path)")
            }
        }
    }

    @Test func keepsEntriesThatTwoPeerListsShare() async throws {
        try await cluster(3) { mesh, registry, nodes in
            let entries = [signature, TestImage("later", subject: image)].map {
                Descriptor(mediaType: $0.type, digest: $0.digest, size: Int64($0.manifest.count))
            }
            for (node, count) in zip(nodes, 1...2) {
                registry.change("quay.io/team/app") { contents in
                    contents.tags["\(count)"] = image.digest
                    contents.referrers[image.digest] = Array(entries.prefix(count))
                }
                for (path, has) in lists {
                    #expect(await node.ask(path).text.contains(has) == (count == 1 || path != Self.tagList))
                }
            }
            registry.goDown()
            for (path, has) in lists {
                for _ in 0..<2 {
                    let got = await nodes[2].ask(path)
                    #expect(got.status == 200 && got.text.contains(has), "\(path)")
                    #expect(!got.text.contains("\(entries[1].digest)"))
                }
            }
        }
    }

    @Test func mergesCachedTagsIntoPeerList() async throws {
        try await afterListing(2) { mesh, registry, nodes in
            mesh.change(1) { $0.roles = .resolver }
            registry.comeBack()
            registry.change("quay.io/team/app") { $0.tags["2"] = image.digest }
            try await nodes[1].pull("quay.io/team/app", "2", image)
            registry.goDown()
            for _ in 0..<2 { #expect(await nodes[1].ask(Self.tagList).text.contains(#"["1","2"]"#)) }
            #expect(await nodes[1].ask("\(Self.tagList)?n=1&last=1").text.contains(#"["2"]"#))
        }
    }

    @Test func peerWithoutListReportsItsCachedTags() async throws {
        try await cluster(2) { mesh, registry, nodes in
            registry.change("quay.io/team/app") { signature.add(to: &$0) }
            try await nodes[0].pull("quay.io/team/app", "1", image)
            let path = "/v2/quay.io/team/app/manifests/\(signature.digest)"
            #expect(await nodes[0].ask(path).status == 200)
            mesh.change(1) { $0.roles = .resolver }
            registry.goDown()
            for (path, has) in lists {
                for node in nodes { #expect(await node.ask(path).text.contains(has), "\(path)") }
            }
        }
    }

    @Test func rejectsListThatDiffersFromStatement() async throws {
        try await afterListing(2) { mesh, _, nodes in
            mesh.change(1) { ($0.roles, $0.badDataCount) = (.resolver, true) }
            for (path, _) in lists { #expect(await nodes[1].ask(path).status == 503, "\(path)") }
            #expect(mesh.blamed.count == lists.count)
        }
    }

    @Test(arguments: [Roles.private, []]) func privateListsNeedTheRoleAndARule(role: Roles) async throws {
        try await afterListing(2, secret: Self.secret, headers: insider) { mesh, _, nodes in
            mesh.change(1) { $0.roles = .resolver }
            mesh.change(2) { $0.roles = role }
            for (path, has) in lists {
                #expect(await nodes[1].ask(path).status != 200, "\(path)")
                let got = await nodes[1].ask(path, headers: insider)
                #expect(got.status == (role == .private ? 200 : 503), "\(path)")
                #expect(got.text.contains(has) == (role == .private), "\(path)")
                #expect(await nodes[1].ask(path).status != 200, "\(path)")
            }
        }
    }

    // MARK: private

    @Test func restrictsPrivateLayerToRepositoryAndRole() async throws {
        try await cluster(2, secret: Self.secret) { mesh, registry, nodes in
            try await nodes[0].pull("quay.io/team/app", "1", image, headers: insider)
            mesh.change(2) { $0.roles = .private }
            let layer = image.layerDigest()
            let paths = [
                "/v2/quay.io/team/app/blobs/\(layer)", "/v2/quay.io/team/app/manifests/\(image.digest)",
                "/v2/quay.io/team/app/manifests/1", "/v2/quay.io/other/app/blobs/\(layer)",
                "/v2/quay.io/other/app/manifests/\(image.digest)",
            ]
            for isDown in [false, true] {
                if isDown { registry.goDown() }
                for path in paths { #expect(await nodes[1].ask(path).status != 200, "\(path)") }
                for path in paths.suffix(2) {
                    #expect(await nodes[1].ask(path, headers: insider).status != 200, "\(path)")
                }
            }
            registry.comeBack()
            let sent = registry.sent
            try await nodes[1].pull("quay.io/team/app", "1", image, headers: insider)
            #expect(registry.sent == sent)
        }
    }

    @Test func aNodeWithoutTheRoleIsDeniedPrivateContent() async throws {
        try await cluster(2, secret: Self.secret) { mesh, registry, nodes in
            try await nodes[0].pull("quay.io/team/app", "1", image, headers: insider)
            let digest = image.layerDigest()
            let link = try ReferenceName("oci/quay.io/team/app@\(digest)")
            for ask in [ContentRequest(.blob(digest), under: link), ContentRequest(.reference(link))] {
                guard case .denied = await mesh.find(ask, at: 1, for: 2) else {
                    Issue.record("\(ask) was not denied")
                    continue
                }
            }
            guard case .notCached = await mesh.find(ContentRequest(.blob(digest)), at: 1, for: 2) else {
                Issue.record("private content was found without its name")
                return
            }
            mesh.change(2) { $0.roles = .private }
            guard case .cached = await mesh.find(ContentRequest(.blob(digest), under: link), at: 1, for: 2)
            else {
                Issue.record("the role was not enough")
                return
            }
        }
    }
}

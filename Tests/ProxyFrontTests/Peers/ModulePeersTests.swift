import ChunkStore
import Gossip
import HTTPFront
import NIOCore
import ProxyFront
import PullThrough
import ServerTesting
import Support
import Synchronization
import Testing

@testable import ProxyTestSupport

/// Module files between nodes: what a peer holds is not asked of upstream, and is believed as little as upstream.
@Suite("Modules from peers") struct ModulePeersTests {
    static let module = TestModule(filler: 400_000)

    static func site(_ asked: FaultUpstream.Asked) -> [FaultUpstream.Step] {
        switch asked.path {
        case module.zipPath: [.send(asked.part(of: module.zip, etag: "\"v\""))]
        case module.modPath: [.send(.answer(200, module.mod))]
        case module.infoPath: [.send(.answer(200, module.info))]
        case module.listPath: [.send(.answer(200, "v1.0.0\n"))]
        default: [.send(.answer(404, "not found"))]
        }
    }

    /// Runs `count` nodes of one mesh in front of one upstream.
    private func nodes(
        _ count: Int, on mesh: PeerMesh, _ url: String,
        settings change: (inout TestNode.Settings) throws -> Void = { _ in },
        with started: [TestNode] = [], _ body: ([TestNode]) async throws -> Void
    ) async throws {
        guard started.count < count else { return try await body(started) }
        let number = started.count + 1
        var settings = TestNode.Settings(url)
        settings.authority = ScriptedAuthority(.sums(try Self.module.sums))
        settings.peers = { _ in mesh.reach(of: number) }
        try change(&settings)
        try await TestNode.running(settings) { node in
            mesh.add(number, node.coordinator)
            try await nodes(count, on: mesh, url, settings: change, with: started + [node], body)
        }
    }

    func site(
        _ script: @escaping FaultUpstream.Script = Self.site, nodes count: Int = 2,
        settings: (inout TestNode.Settings) throws -> Void = { _ in },
        _ body: (PeerMesh, FaultUpstream, [TestNode]) async throws -> Void
    ) async throws {
        try await FaultUpstream.serving(script) { upstream in
            let mesh = PeerMesh()
            try await nodes(count, on: mesh, upstream.url, settings: settings) { nodes in
                try await body(mesh, upstream, nodes)
            }
        }
    }

    var paths: [(path: String, body: [UInt8])] {
        [
            (Self.module.infoPath, Array(Self.module.info.utf8)), (Self.module.modPath, Self.module.mod),
            (Self.module.zipPath, Self.module.zip),
        ]
    }

    @Test func fetchesCachedModuleFromPeer() async throws {
        try await site { mesh, upstream, nodes in
            for (path, body) in paths { #expect(await nodes[0].get(path).body == body) }
            try await nodes[0].waitUntilHeld(Self.module.zipName)
            let asked = upstream.asked.count
            for (path, body) in paths {
                let (response, _) = await nodes[1].response(path)
                #expect(response.servedFrom == .peer, "\(path)")
                let got = await Got.reading(response)
                #expect(got.body == body && got.isComplete, "\(path)")
            }
            #expect(upstream.asked.count == asked)
            try await nodes[1].waitUntilHeld(Self.module.zipName)
            let reference = try #require(
                try await nodes[1].store.reference(ReferenceName(Self.module.zipName)))
            #expect(reference.verified == .verified && reference.h1 == Self.module.h1)
            #expect(reference.access == .public && reference.origin == .peers(["node 1"]))
        }
    }

    @Test func servesPeerContentWithoutUpstream() async throws {
        try await site { mesh, upstream, nodes in
            for (path, _) in paths { _ = await nodes[0].get(path) }
            try await nodes[0].waitUntilHeld(Self.module.zipName)
            try await upstream.stop()
            for (path, body) in paths { #expect(await nodes[1].get(path).body == body, "\(path)") }
        }
    }

    /// The go command takes the newest version of a list, and gives up when it cannot have that.
    @Test func omitsUncachedVersionsFromListDuringOutage() async throws {
        let latest = "/example.com/toy/@latest"
        let script: FaultUpstream.Script = { asked in
            switch asked.path {
            case Self.module.listPath: [.send(.answer(200, "v1.0.0\nv1.1.0\n"))]
            case latest: [.send(.answer(200, #"{"Version":"v1.1.0"}"#))]
            default: Self.site(asked)
            }
        }
        try await site(script) { mesh, upstream, nodes in
            for path in paths.map(\.path) + [Self.module.listPath, latest] { _ = await nodes[0].get(path) }
            try await nodes[0].waitUntilHeld(Self.module.zipName)
            mesh.change(1) { $0.roles = .resolver }
            try await upstream.stop()
            try await waitUntil {
                _ = await nodes[1].get("/example.com/nobody/@v/list")
                return nodes[1].pool.health.contains(where: \.health.state.isDown)
            }
            for _ in 0..<2 {
                #expect(await nodes[1].get(Self.module.listPath).text == "v1.0.0\n")
                #expect(await nodes[1].get(latest).text == #"{"Version":"v1.0.0"}"#)
            }
            // Where nobody holds any, the last list is all there is.
            mesh.change(1) { $0.isStopped = true }
            #expect(await nodes[1].get(Self.module.listPath).text == "v1.0.0\nv1.1.0\n")
        }
    }

    /// The go command looks for a package at every parent of its path, and goes on only where no module is.
    @Test func sharesNotFoundResultsWithPeersDuringOutage() async throws {
        try await site { mesh, upstream, nodes in
            let path = "/example.com/toy/sub/@v/list"
            #expect(await nodes[0].get(path).status == 404)
            _ = await nodes[0].get(Self.module.listPath)
            try await upstream.stop()
            #expect(await nodes[1].get(path).status == 503)
            mesh.change(1) { $0.roles = .resolver }
            #expect(await nodes[1].get(path).status == 404)
            // What was published since counts.
            let name = try ReferenceName("missing/go/example.com/toy/sub@list")
            var refusal = try #require(try await nodes[0].store.reference(name))
            refusal.name = try ReferenceName("missing/go/example.com/toy@list")
            try await nodes[0].store.setReference(refusal)
            let identity = mesh.identity(of: 2)
            let content = nodes.map {
                StoreContent($0.coordinator, names: .all(), logger: .init(label: "test"))
            }
            #expect(await content[0].statement(for: name, for: identity) != nil)
            #expect(await content[0].statement(for: refusal.name, for: identity) == nil)
            // It is kept, and nobody's own word.
            mesh.change(1) { $0.isStopped = true }
            #expect(await nodes[1].get(path).status == 404)
            #expect(await content[1].statement(for: name, for: identity) == nil)
        }
    }

    @Test func peersShareOneInFlightDownload() async throws {
        let gate = FaultUpstream.Gate()
        let zip = Self.module.zip
        let script: FaultUpstream.Script = { asked in
            guard asked.path == Self.module.zipPath else { return Self.site(asked) }
            return [
                .send(.head(200, ["Content-Length: \(zip.count)"]) + zip.prefix(100_000)), .wait(gate),
                .send(Array(zip.dropFirst(100_000))),
            ]
        }
        try await site(script) { mesh, upstream, nodes in
            async let first = nodes[0].get(Self.module.zipPath)
            try await waitUntil { upstream.count(Self.module.zipPath) == 1 }
            let (response, _) = await nodes[1].response(Self.module.zipPath)
            #expect(response.servedFrom == .peer)
            gate.open()
            #expect(await Got.reading(response).body == zip)
            #expect(await first.body == zip)
            #expect(upstream.count(Self.module.zipPath) == 1)
        }
    }

    @Test func resumesFromUpstreamAfterPeerFailure() async throws {
        let gate = FaultUpstream.Gate()
        let zip = Self.module.zip
        let script: FaultUpstream.Script = { asked in
            guard asked.path == Self.module.zipPath, asked.count == 1 else { return Self.site(asked) }
            return [
                .send(.head(200, ["Content-Length: \(zip.count)"]) + zip.prefix(200_000)), .wait(gate),
                .close,
            ]
        }
        try await site(script) { mesh, upstream, nodes in
            async let first = nodes[0].get(Self.module.zipPath)
            try await waitUntil { upstream.count(Self.module.zipPath) == 1 }
            let (response, _) = await nodes[1].response(Self.module.zipPath)
            guard case .stream(_, let producer) = response.body else {
                Issue.record("no stream")
                return
            }
            var body = Got.bytes(of: try #require(try await producer.next()))
            mesh.change(1) { $0.isStopped = true }
            while let part = try await producer.next() { body += Got.bytes(of: part) }
            #expect(body == zip)
            #expect(mesh.blamed.isEmpty)
            gate.open()
            _ = await first
        }
    }

    @Test func neverMixesDifferingUpstreamAndPeerBytes() async throws {
        // The same version by another builder: other bytes, the same sum.
        let other = TestModule(filler: 400_000, stored: true)
        let script: FaultUpstream.Script = { asked in
            guard asked.path == Self.module.zipPath, asked.count > 1 else { return Self.site(asked) }
            return [.send(.answer(200, other.zip))]
        }
        try await site(script) { mesh, upstream, nodes in
            _ = await nodes[0].get(Self.module.zipPath)
            try await nodes[0].waitUntilHeld(Self.module.zipName)
            mesh.change(1) { $0.piecesLeft = 5 }
            let first = await nodes[1].get(Self.module.zipPath)
            #expect(!first.isComplete || first.body == other.zip)
            let second = await nodes[1].get(Self.module.zipPath)
            #expect(second.isComplete && second.body == other.zip)
            #expect(mesh.blamed.isEmpty)
        }
    }

    @Test func reportsPeerAfterAtMostOneCorruptBody() async throws {
        try await site { mesh, upstream, nodes in
            for (path, _) in paths { _ = await nodes[0].get(path) }
            try await nodes[0].waitUntilHeld(Self.module.zipName)
            mesh.change(1) { $0.badDataCount = true }
            #expect(await nodes[1].get(Self.module.modPath).body == Self.module.mod)
            #expect(mesh.blamed.count == 1)
            let first = await nodes[1].get(Self.module.zipPath)
            #expect(!first.isComplete)
            let second = await nodes[1].get(Self.module.zipPath)
            #expect(second.isComplete && second.body == Self.module.zip)
            #expect(mesh.blamed.count == 2)
            #expect(mesh.blamed.allSatisfy { $0.hasPrefix("peer node 1: ") })
        }
    }

    @Test func doesNotShareUnverifiedContent() async throws {
        let unreachable = { (settings: inout TestNode.Settings) in
            settings.authority = ScriptedAuthority(.unreachable("away"))
        }
        try await site(settings: unreachable) { mesh, upstream, nodes in
            for (path, _) in paths { _ = await nodes[0].get(path) }
            try await nodes[0].waitUntilHeld(Self.module.zipName)
            for (path, body) in paths { #expect(await nodes[1].get(path).body == body) }
            // What has nothing to prove is shared all the same.
            #expect(mesh.given(by: 1) == 1)
            #expect(upstream.count(Self.module.zipPath) == 2 && upstream.count(Self.module.modPath) == 2)
        }
    }
}

import ChunkStore
import GoModule
import GoProxyCore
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

/// What nodes believe of each other's modules where no checksum database answers.
extension ModulePeersTests {
    private func privately(
        _ script: @escaping FaultUpstream.Script = Self.site, nodes count: Int, roles: Roles = .private,
        _ body: (PeerMesh, FaultUpstream, [TestNode]) async throws -> Void
    ) async throws {
        let insiders = AllPrivate()
        let secluded = { (settings: inout TestNode.Settings) in
            settings.access = insiders
            settings.go = { $0.privateModules = ModulePatterns(commaSeparated: "example.com") }
            settings.timeout.initialBackoff = .milliseconds(1)
        }
        try await site(script, nodes: count, settings: secluded) { mesh, upstream, nodes in
            for number in 1...count { mesh.change(number) { $0.roles = roles } }
            try await body(mesh, upstream, nodes)
        }
    }

    @Test func peerContentAloneCreatesNoPin() async throws {
        try await privately(nodes: 2) { mesh, upstream, nodes in
            _ = await nodes[0].get(Self.module.zipPath)
            try await nodes[0].waitUntilHeld(Self.module.zipName)
            #expect(await nodes[1].get(Self.module.zipPath).body == Self.module.zip)
            #expect(upstream.count(Self.module.zipPath) == 2)
            try await upstream.stop()
            #expect(await nodes[1].get(Self.module.modPath).status == 503)
        }
    }

    @Test func trustsTwoAgreeingPeersDuringOutage() async throws {
        try await privately(nodes: 3) { mesh, upstream, nodes in
            for node in nodes.prefix(2) {
                for path in [Self.module.zipPath, Self.module.modPath, Self.module.listPath] {
                    _ = await node.get(path)
                }
                try await node.waitUntilHeld(Self.module.zipName)
            }
            try await upstream.stop()
            #expect(await nodes[2].get(Self.module.zipPath).body == Self.module.zip)
            #expect(await nodes[2].get(Self.module.modPath).body == Self.module.mod)
            #expect(await nodes[2].get(Self.module.listPath).text == "v1.0.0\n")
            try await nodes[2].waitUntilHeld(Self.module.zipName)
            let cached = try #require(try await nodes[2].store.reference(ReferenceName(Self.module.zipName)))
            #expect(cached.verified == .unverified && cached.access == .private)
            let pin = try ReferenceName("gosum/example.com/toy@v1.0.0.zip")
            #expect(try await nodes[2].store.reference(pin) == nil)
        }
    }

    @Test func pinsPeerAgreedContentAfterUpstreamRecovers() async throws {
        let isUnreachable = Mutex(false)
        let script: FaultUpstream.Script = { asked in
            isUnreachable.withLock { $0 } ? [.reset] : Self.site(asked)
        }
        let files = [
            (Self.module.zipPath, Self.module.zipName, Self.module.zip),
            (Self.module.modPath, "go/example.com/toy@v1.0.0.mod", Self.module.mod),
        ]
        try await privately(script, nodes: 3) { mesh, upstream, nodes in
            for (path, name, _) in files {
                for node in nodes.prefix(2) {
                    _ = await node.get(path)
                    try await node.waitUntilHeld(name)
                }
            }
            isUnreachable.withLock { $0 = true }
            for (path, name, body) in files {
                for _ in 0..<2 {
                    #expect(await nodes[2].get(path).body == body)
                    try await nodes[2].waitUntilHeld(name)
                }
                let cached = try await nodes[2].store.reference(ReferenceName(name))
                #expect(cached?.verified == .unverified)
            }
            isUnreachable.withLock { $0 = false }
            for (path, name, body) in files {
                try await waitUntil {
                    #expect(await nodes[2].get(path).body == body)
                    let cached = try await nodes[2].store.reference(ReferenceName(name))
                    return cached?.verified == .pinnedAtFirstSight
                }
                let asked = upstream.count(path)
                for _ in 0..<5 { #expect(await nodes[2].get(path).body == body) }
                // The request that last found the file unverified may have started one more check.
                #expect(upstream.count(path) <= asked + 1)
            }
        }
    }

    /// Runs nodes whose modules are public and in no database, for clients without credentials.
    private func openly(
        _ script: @escaping FaultUpstream.Script = Self.site,
        _ body: (PeerMesh, FaultUpstream, [TestNode]) async throws -> Void
    ) async throws {
        let undocumented = { (settings: inout TestNode.Settings) in
            settings.authority = NoSumAuthority()
            settings.timeout.initialBackoff = .milliseconds(1)
        }
        try await site(script, settings: undocumented) { mesh, upstream, nodes in
            for (path, body) in paths { #expect(await nodes[0].get(path).body == body) }
            try await nodes[0].waitUntilHeld(Self.module.zipName)
            try await body(mesh, upstream, nodes)
        }
    }

    private static let names = ["info", "mod", "zip"].map { "go/example.com/toy@v1.0.0.\($0)" }

    @Test func servesModuleThatTrustedPeerMarksPublic() async throws {
        try await openly { mesh, upstream, nodes in
            mesh.change(1) { $0.roles = .resolver }
            try await upstream.stop()
            for (path, body) in paths { #expect(await nodes[1].get(path).body == body) }
            for name in Self.names {
                try await nodes[1].waitUntilHeld(name)
                let cached = try await nodes[1].store.reference(ReferenceName(name))
                #expect(cached?.access == .public, "\(name)")
            }
        }
    }

    @Test func errorNamesUntrustedPeerAndFix() async throws {
        try await openly { _, upstream, nodes in
            try await upstream.stop()
            for (path, _) in paths {
                let answer = await nodes[1].get(path)
                #expect(answer.status == 503)
                #expect(answer.text.contains("edgenode cluster grant node 1 resolver"), "\(answer.text)")
            }
        }
    }

    @Test func deniesModuleThatTrustedPeerMarksPrivate() async throws {
        try await openly { mesh, upstream, nodes in
            mesh.change(1) { $0.roles = .resolver }
            mesh.change(2) { $0.roles = .private }
            try await close(Self.names, at: nodes[0])
            try await upstream.stop()
            for (path, _) in paths {
                #expect([401, 403].contains(await nodes[1].get(path).status), "\(path)")
            }
        }
    }

    private func close(_ names: [String], at node: TestNode) async throws {
        for name in names {
            var cached = try #require(try await node.store.reference(ReferenceName(name)))
            cached.access = .private
            try await node.store.setReference(cached)
        }
    }

    @Test func aNodeWithoutTheRoleGetsNothingPrivate() async throws {
        try await privately(nodes: 3, roles: []) { mesh, upstream, nodes in
            for node in nodes.prefix(2) {
                _ = await node.get(Self.module.zipPath)
                try await node.waitUntilHeld(Self.module.zipName)
            }
            try await upstream.stop()
            #expect(await nodes[2].get(Self.module.zipPath).status == 503)
            #expect(mesh.given(by: 1) == 0 && mesh.given(by: 2) == 0)
        }
    }
}

import ChunkStore
import FeatureSettings
import Foundation
import GoModule
import GoProxyCore
import ProxyFront
import ServerTesting
import Support
import Testing
import Upstream

@testable import ProxyTestSupport

/// Stores in which modules are public that a login brought: earlier releases wrote them.
@Suite("Visibility review of modules fetched with a login") struct VisibilityReviewTests {
    private static let hidden = TestModule("corp.example/hidden", filler: 2000)
    private static let shown = TestModule("corp.example/shown", filler: 2000)
    private static let known = TestModule("example.com/known", filler: 2000)
    private static let elsewhere = TestModule("example.com/elsewhere", filler: 2000)
    private static let modules = [hidden, shown, known, elsewhere]

    /// Shows one module to anybody, and the rest to the node.
    private static func site(_ asked: FaultUpstream.Asked) -> [FaultUpstream.Step] {
        guard RedirectedModuleTests.isLoggedIn(asked) || asked.path.hasPrefix("/\(shown.path)/") else {
            return [.send(.answer(401, "log in"))]
        }
        for module in modules {
            if asked.path == module.zipPath { return [.send(.answer(200, module.zip))] }
            if asked.path == module.infoPath { return [.send(.answer(200, module.info))] }
        }
        return [.send(.answer(404, "not found"))]
    }

    /// Keeps zip and `.info` as public, in the way of the earlier release.
    private func fill(_ node: TestNode, from origin: String) async throws {
        for module in Self.modules {
            let files = [
                (module.zipName, module.zip), ("go/\(module.path)@v1.0.0.info", Array(module.info.utf8)),
            ]
            for (name, bytes) in files {
                let learned = Date(timeIntervalSince1970: Double(node.clock.seconds - 3600))
                let isZip = name.hasSuffix(".zip")
                try await node.store.put(
                    bytes,
                    references: [
                        Reference(
                            name: try ReferenceName(name), digest: Digest(of: bytes),
                            size: Int64(bytes.count),
                            learned: learned, checked: learned,
                            origin: Origin(module.path == Self.elsewhere.path ? "proxy.test" : origin),
                            verified: !isZip
                                ? .notApplicable : module.path == Self.known.path ? .verified : .unverified,
                            access: .public, h1: isZip ? module.h1 : nil)
                    ])
            }
        }
    }

    @Test func treatsModulesAsPrivateUntilConfirmedPublic() async throws {
        try await FaultUpstream.serving(Self.site) { upstream in
            var settings = try RedirectedModuleTests.settings(upstream.url, loginAt: upstream.url)
            let key = "sum.golang.org+033de0ae+Ac4zctda0e5eza+HJyk9SxEdh+s3Ux18htTTAD8OuAn8"
            settings.databases = [
                try SumDBConfiguration(
                    key: key, url: upstream.url, patterns: ModulePatterns(commaSeparated: "*"))
            ]
            try await TestNode.running(settings) { node in
                let origin = try UpstreamURL(parsing: upstream.url).origin.authority
                try await fill(node, from: origin)
                await node.responder.prepare()
                for _ in 0..<2 {
                    for module in Self.modules {
                        for path in [module.zipPath, module.infoPath] {
                            let expected = module.path == Self.hidden.path ? 403 : 200
                            #expect(await node.get(path).status == expected, "\(path)")
                            #expect(
                                await node.get(path, headers: RedirectedModuleTests.insider).status == 200)
                        }
                    }
                    // Nobody is asked twice, and nothing is doubted again.
                    #expect(upstream.asked.count == 4)
                    await node.responder.prepare()
                }
                try await upstream.stop()
                for module in [Self.shown, Self.known, Self.elsewhere] {
                    #expect(await node.get(module.zipPath).status == 200)
                }
            }
        }
    }

    /// A login's upstream, with files that it gives to the node alone, or that another node brought.
    private func onKept(
        from origin: String? = nil, behind other: String = "",
        _ body: (TestNode, FaultUpstream) async throws -> Void
    ) async throws {
        try await FaultUpstream.serving(Self.site) { upstream in
            let settings = try RedirectedModuleTests.settings(upstream.url + other, loginAt: upstream.url)
            try await TestNode.running(settings) { node in
                let own = try UpstreamURL(parsing: upstream.url).origin.authority
                try await fill(node, from: origin ?? own)
                try await body(node, upstream)
            }
        }
    }

    @Test func repeatsReviewUntilPrivateFlagIsPersisted() async throws {
        try await onKept { node, _ in
            let name = try ReferenceName(Self.hidden.zipName)
            let writer = node.store.index.writer
            try await writer.transaction {
                try $0.connection.run(
                    """
                    CREATE TRIGGER refusing BEFORE UPDATE ON refs WHEN NEW.name = '\(name)'
                    BEGIN SELECT RAISE(ABORT, 'no'); END
                    """)
            }
            await node.responder.prepare()
            #expect(try await node.store.reference(name)?.access == .public)
            try await writer.transaction { try $0.connection.run("DROP TRIGGER refusing") }
            await node.responder.prepare()
            #expect(try await node.store.reference(name)?.access == .private)
        }
    }

    @Test func reviewRecordSurvivesFullStore() async throws {
        try await onKept { node, _ in
            await node.responder.prepare()
            let maintenance = Task { await node.responder.maintain() }
            try await waitUntil { try await node.store.isPinned(try ReferenceName("reviewed/go")) }
            maintenance.cancel()
            await maintenance.value
        }
    }

    @Test func peerFetchedModuleBecomesPublicIfAnyUpstreamConfirms() async throws {
        try await FaultUpstream.serving { asked in
            let isCached = asked.path == Self.hidden.zipPath
            return [.send(isCached ? .answer(200, Self.hidden.zip) : .answer(404, "not found"))]
        } _: { open in
            try await onKept(from: "peer node 2", behind: ",\(open.url)") { node, _ in
                await node.responder.prepare()
                #expect(await node.get(Self.hidden.zipPath).status == 200)
                #expect(await node.get(Self.hidden.infoPath).status == 403)
                try await node.waitUntilQuiet()
            }
        }
    }
}

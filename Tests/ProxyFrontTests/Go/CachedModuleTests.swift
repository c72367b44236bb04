import Access
import ChunkStore
import GoModule
import HTTPFront
import ProxyFront
import ServerTesting
import Support
import Testing
import Upstream

@testable import ProxyTestSupport

/// While upstream is away, modules that are held answer what the go command finds in its own cache otherwise.
@Suite("Cached modules during an outage") struct CachedModuleTests {
    /// Fetches files of modules while upstream is there, then asks when it is away.
    private func offline(
        _ modules: [TestModule], _ kinds: [String] = ["info", "mod", "zip"], lists: [String: String] = [:],
        ask: [String] = [], go: @escaping @Sendable (inout GoModuleConfiguration) -> Void = { _ in },
        _ body: (TestNode) async throws -> Void
    ) async throws {
        try await FaultUpstream.serving { asked in
            for module in modules {
                switch asked.path {
                case module.infoPath: return [.send(.answer(200, module.info))]
                case module.modPath: return [.send(.answer(200, module.mod))]
                case module.zipPath: return [.send(.answer(200, module.zip))]
                default: continue
                }
            }
            return [
                .send(lists[asked.path].map { .answer(200, $0) } ?? .answer(404, "not found: it is unknown"))
            ]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.go = go
            try await TestNode.running(settings) { node in
                for module in modules {
                    for kind in kinds {
                        #expect(await node.get("/\(module.path)/@v/\(module.version).\(kind)").isComplete)
                    }
                }
                for path in ask { _ = await node.get(path) }
                try await node.waitUntilQuiet()
                try await upstream.stop()
                try await waitUntil {
                    _ = await node.get("/example.com/nobody/@v/list")
                    return node.pool.health.contains(where: \.health.state.isDown)
                }
                try await body(node)
            }
        }
    }

    @Test func reportsThatCachedSubdirectoriesAreNotModules() async throws {
        let tool = TestModule("example.com/tool", "v1.0.0", filler: 10, folder: "cmd/say")
        try await offline([tool]) { node in
            for path in ["cmd/say", "cmd"] {
                for file in ["@v/v1.0.0.info", "@v/list", "@latest"] {
                    let got = await node.get("/example.com/tool/\(path)/\(file)")
                    #expect(got.status == 404, "\(path)/\(file)")
                    #expect(got.text.contains("is a directory of the module example.com/tool"), "\(got.text)")
                }
            }
            // It may be a module of its own.
            #expect(await node.get("/example.com/tool/cmd/other/@v/v1.0.0.info").status == 503)
            #expect(await node.get("/example.com/tools/@v/list").status == 503)
        }
    }

    /// What was a folder may have become a module of its own since.
    @Test func reportsNotFoundOnlyIfCachedVersionContainsPackage() async throws {
        let old = TestModule("example.com/tool", "v1.0.0", filler: 10, folder: "cmd/say")
        let new = TestModule("example.com/tool", "v1.1.0", filler: 10)
        try await offline([old, new]) { node in
            let files = [
                ("@v/v1.0.0.info", 404), ("@v/v1.1.0.info", 503), ("@v/v1.2.0.info", 503), ("@v/list", 503),
                ("@latest", 503),
            ]
            for (file, status) in files {
                #expect(await node.get("/example.com/tool/cmd/say/\(file)").status == status, "\(file)")
            }
        }
    }

    @Test func doesNotRevealPrivateCachedFiles() async throws {
        let module = TestModule("example.com/m", "v1.0.0", filler: 10)
        try await offline([module]) { node in
            let name = try ReferenceName("go/example.com/m@v1.0.0.info")
            var info = try #require(try await node.store.reference(name))
            info.access = .private
            try await node.store.setReference(info)
            #expect(await node.get("/example.com/m/@latest").text == #"{"Version":"v1.0.0"}"#)
        }
    }

    @Test func listsAvailableVersionsDespiteFreshCachedList() async throws {
        let (old, new) = (TestModule("example.com/m", "v1.0.0", filler: 10), "/example.com/m/@latest")
        let lists = [old.listPath: "v1.0.0\nv1.1.0\n", new: #"{"Version":"v1.1.0"}"#]
        try await offline([old], lists: lists, ask: [old.listPath, new]) { node in
            #expect(await node.get(old.listPath).text == "v1.0.0\n")
            #expect(await node.get(new).text == old.info)
        }
    }

    /// Some proxies have no list of a module without tags, or had none yet.
    @Test func missingListDoesNotImplyMissingVersion() async throws {
        let module = TestModule("example.com/m", "v1.0.0", filler: 10)
        try await offline([module], ask: [module.listPath, "/example.com/nothing/@v/list"]) { node in
            #expect(await node.get("/example.com/m/@v/v1.1.0.info").status == 503)
            #expect(await node.get("/example.com/nothing/@v/v1.1.0.info").status == 404)
        }
    }

    @Test func resolvesCommitsOfUntaggedModule() async throws {
        let version = "v0.0.0-20240102030405-abcdefabcdef"
        let module = TestModule("example.com/m", version, filler: 10)
        let info = #"{"Version":"\#(version)","Time":"2024-01-02T03:04:05Z"}"#
        try await offline([module], ["mod", "zip"]) { node in
            let list = await node.get(module.listPath)
            #expect(list.status == 200 && list.body.isEmpty)
            for file in ["@latest", "@v/\(version).info", "@v/abcdefabcdef.info", "@v/abcdefabcdef0123.info"]
            {
                #expect(await node.get("/example.com/m/\(file)").text == info, "\(file)")
            }
            #expect(await node.get("/example.com/m/@v/main.info").status == 503)
        }
    }

    /// The newest go.mod that is known, what it retracts, and the list then.
    @Test(arguments: [
        ("v1.2.0", "retract v1.1.0\n", "v1.0.0\n"),
        ("v1.2.0", "retract [v1.1.0, v1.2.0]\n", "v1.0.0\nv1.1.0\nv1.2.0\n"),
        ("v1.2.0", "", "v1.0.0\nv1.1.0\n"),
        ("v1.2.0", "retract (\n\tv1.0.0 // oops\n\tv1.1.0\n)\n", "v1.0.0\nv1.1.0\n"),
    ])
    func respectsRetractedVersionsOffline(newest: String, lines: String, list: String) async throws {
        let cached = ["v1.0.0", "v1.1.0"].map { TestModule("example.com/m", $0, filler: 10) }
        let last = TestModule("example.com/m", newest, filler: 10, lines: lines)
        let lists = [last.modPath: String(decoding: last.mod, as: UTF8.self)]
        try await offline(cached, lists: lists, ask: [last.modPath]) { node in
            #expect(await node.get(last.listPath).text == list)
        }
    }

    @Test func remembersThatUpstreamHasNoZip() async throws {
        let path = "/example.com/own/@v/v1.0.0.zip"
        let forgetful: @Sendable (inout GoModuleConfiguration) -> Void = { $0.missFor = .zero }
        try await offline([], ask: [path], go: forgetful) { node in
            #expect(await node.get(path).status == 404)
            #expect(await node.get("/example.com/other/@v/v1.0.0.zip").status == 503)
        }
    }

    /// What is held may be evicted before the next outage.
    @Test func forgetsNotFoundOnceModuleIsPublished() async throws {
        let module = TestModule("example.com/m", "v1.0.0", filler: 10)
        try await FaultUpstream.serving { asked in
            let isThere = asked.path == module.infoPath && asked.count > 1
            return [.send(isThere ? .answer(200, module.info) : .answer(404, "not found"))]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.go = { $0.missFor = .zero }
            try await TestNode.running(settings) { node in
                let refusal = try ReferenceName("missing/go/example.com/m@v1.0.0.info")
                for status in [404, 200] {
                    #expect(await node.get(module.infoPath).status == status)
                    #expect((try await node.store.reference(refusal) != nil) == (status == 404))
                }
            }
        }
    }
}

/// What a module proxy does once, and what it does to one module alone.
@Suite("Transient module proxy failures") struct ModuleHiccupTests {
    @Test(arguments: [503, 0], ["mod", "zip"])
    func waitsOutTransientProxyFailure(status: Int, kind: String) async throws {
        let module = TestModule(filler: 10)
        let path = "/\(module.path)/@v/\(module.version).\(kind)"
        let body = ["info": Array(module.info.utf8), "mod": module.mod, "zip": module.zip][kind] ?? []
        try await FaultUpstream.serving { asked in
            if asked.count > 1 || asked.path == "/" { return [.send(.answer(200, body))] }
            return status == 0 ? [.close] : [.send(.answer(status, "try again"))]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.timeout.pauses = [.zero]
            try await TestNode.running(settings) { node in
                let got = await node.get(path)
                #expect(got.status == 200)
                #expect(got.body == body)
            }
        }
    }
}

@Suite("Versions that the policy denies") struct DeniedVersionTests {
    /// Is asked about each version anew, as a webhook is.
    private struct Scanner: PolicyControl {
        let denies: @Sendable (String?) -> Bool

        func verdict(on subject: PolicySubject) -> PolicyDecision {
            guard case .module(_, let version) = subject else { return .now(.allow) }
            return .later { denies(version?.text) ? .deny(reason: "it has holes") : .allow }
        }

        func exceptions(of module: ModulePath) -> VersionExceptions { .denied }
    }

    private func asked(
        _ rules: [(TestPolicy.Fields, PolicyRule.Action)], _ path: String
    ) async throws -> Got {
        try await asked(TestPolicy.rules(rules), path)
    }

    private func asked(_ rules: some PolicyControl, _ path: String) async throws -> Got {
        try await FaultUpstream.serving { asked in
            switch asked.path {
            case "/example.com/m/@v/list": [.send(.answer(200, "v1.0.0\nv1.1.0\nv1.2.0-rc1\nv1.2.0\n"))]
            case "/example.com/m/@latest": [.send(.answer(200, #"{"Version":"v1.2.0"}"#))]
            case "/example.com/m/@v/v1.1.0.info": [.send(.answer(200, #"{"Version":"v1.1.0","Time":"x"}"#))]
            default: [.send(.answer(404, "no"))]
            }
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.rules = rules
            return try await TestNode.running(settings) { node in
                let first = await node.get(path)
                #expect(await node.get(path).body == first.body, "and the second time")
                return first
            }
        }
    }

    @Test func omitsDeniedVersionsFromListAndLatest() async throws {
        let rules: [(TestPolicy.Fields, PolicyRule.Action)] = [
            ([.module: ["example.com/m"], .version: ["v1.2.0"]], .deny(reason: "broken")),
            ([.version: ["!re:v[0-9]+\\.[0-9]+\\.[0-9]+"]], .deny(reason: "releases only")),
        ]
        #expect(try await asked(rules, "/example.com/m/@v/list").text == "v1.0.0\nv1.1.0\n")
        #expect(try await asked(rules, "/example.com/m/@latest").text == #"{"Version":"v1.1.0","Time":"x"}"#)
    }

    @Test func listsExplicitlyAllowedVersionsUnderDefaultDeny() async throws {
        let rules: [(TestPolicy.Fields, PolicyRule.Action)] = [
            ([.module: ["example.com/m"], .version: ["v1.1.0"]], .allow),
            ([.module: ["*"]], .deny(reason: "not reviewed")),
        ]
        #expect(try await asked(rules, "/example.com/m/@v/list").text == "v1.1.0\n")
        let other = try await asked(rules, "/example.com/other/@v/list")
        #expect(other.status == 403 && other.text.contains("not reviewed"))
    }

    @Test func omitsVersionsThatScannerDenies() async throws {
        let scanner = Scanner { ["v1.2.0", "v1.0.0"].contains($0) }
        #expect(try await asked(scanner, "/example.com/m/@v/list").text == "v1.1.0\nv1.2.0-rc1\n")
        #expect(
            try await asked(scanner, "/example.com/m/@latest").text == #"{"Version":"v1.1.0","Time":"x"}"#)
    }

    @Test func keepsVersionsListedWhenScannerDeniesAll() async throws {
        let scanner = Scanner { $0 != nil }
        #expect(try await asked(scanner, "/example.com/m/@v/list").text.contains("v1.2.0\n"))
        let newest = try await asked(scanner, "/example.com/m/@latest")
        #expect(newest.status == 403 && newest.text.contains("it has holes"))
    }

    @Test func returnsEmptyListAndReasonWhenAllVersionsAreDenied() async throws {
        let rules: [(TestPolicy.Fields, PolicyRule.Action)] = [
            ([.version: ["*"]], .deny(reason: "closed"))
        ]
        let list = try await asked(rules, "/example.com/m/@v/list")
        #expect(list.status == 200 && list.body.isEmpty)
        let newest = try await asked(rules, "/example.com/m/@latest")
        #expect(newest.status == 403 && newest.text.contains("closed"))
    }
}

import ChunkStore
import ProxyFront
import ServerTesting
import Support
import Synchronization
import Testing
import Upstream

@testable import ProxyTestSupport

@Suite struct FreshnessTests {
    /// A list that grows by one version with every request.
    private static func growing(_ asked: FaultUpstream.Asked) -> [FaultUpstream.Step] {
        asked.path.hasSuffix("/list")
            ? [.send(.answer(200, (1...asked.count).map { "v1.\($0).0\n" }.joined()))]
            : [.send(.answer(404, "no"))]
    }

    @Test func refreshesListAfterOneMinute() async throws {
        let path = "/example.com/toy/@v/list"
        try await FaultUpstream.serving(Self.growing) { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.go = { $0.refreshTimeout = .seconds(20) }
            try await TestNode.running(settings) { node in
                #expect(await node.get(path).text == "v1.1.0\n")
                node.clock.advance(seconds: 59)
                #expect(await node.get(path).text == "v1.1.0\n")
                #expect(upstream.count(path) == 1)

                node.clock.advance(seconds: 2)
                let fresh = await node.get(path)
                #expect(fresh.text == "v1.1.0\nv1.2.0\n")
                #expect(upstream.count(path) == 2)
                #expect(fresh.headers["Warning"] == nil)
                #expect(fresh.headers["Age"] == nil)
            }
        }
    }

    @Test(arguments: [
        "/example.com/toy/@v/list", "/example.com/toy/@latest", "/example.com/toy/@v/main.info",
    ])
    func revalidatesLongExpiredEntryBeforeServing(path: String) async throws {
        let version = Mutex("v1.0.0")
        try await FaultUpstream.serving { _ in
            let now = version.withLock { $0 }
            return [.send(.answer(200, path.hasSuffix("list") ? "\(now)\n" : #"{"Version":"\#(now)"}"#))]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.go = { $0.refreshTimeout = .seconds(20) }
            try await TestNode.running(settings) { node in
                #expect(await node.get(path).text.contains("v1.0.0"))
                version.withLock { $0 = "v1.1.0" }
                node.clock.advance(seconds: 86_400)
                let renewed = await node.get(path)
                #expect(renewed.text.contains("v1.1.0"))
                #expect(renewed.headers["Warning"] == nil)
                #expect(upstream.count(path) == 2)
            }
        }
    }

    @Test func servesLongExpiredEntryWhenUpstreamExceedsTheLimit() async throws {
        let path = "/example.com/toy/@v/list"
        try await FaultUpstream.serving { asked in
            asked.count == 1 ? [.send(.answer(200, "v1.0.0\n"))] : [.hang]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.go = { $0.refreshTimeout = .milliseconds(50) }
            try await TestNode.running(settings) { node in
                _ = await node.get(path)
                node.clock.advance(seconds: 86_400)
                let stale = await node.get(path)
                #expect(stale.text == "v1.0.0\n")
                #expect(stale.headers["Age"] == "86400")
                try await waitUntil { upstream.count(path) == 2 }
            }
        }
    }

    @Test(arguments: [61, 86_400] as [Int64])
    func servesEntryDeletedUpstreamOnlyDuringOutage(age: Int64) async throws {
        let path = "/example.com/toy/@v/main.info"
        let isGone = Mutex(false)
        let isUnreachable = Mutex(false)
        try await FaultUpstream.serving { _ in
            if isUnreachable.withLock({ $0 }) { return [.reset] }
            return isGone.withLock { $0 }
                ? [.send(.answer(404, "no such branch"))]
                : [.send(.answer(200, #"{"Version":"v1.0.0"}"#))]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.go = { $0.refreshTimeout = .seconds(20) }
            try await TestNode.running(settings) { node in
                #expect(await node.get(path).status == 200)
                isGone.withLock { $0 = true }
                node.clock.advance(seconds: age)
                try await waitUntil { await node.get(path).status == 404 }
                for _ in 0..<3 { #expect(await node.get(path).text == "no such branch") }
                #expect(upstream.count(path) == 2)
                isUnreachable.withLock { $0 = true }
                try await waitUntil {
                    _ = await node.get("/example.com/other/@v/list")
                    return await node.get(path).text.contains("v1.0.0")
                }
            }
        }
    }

    @Test func deletedEntryStaysGoneAfterNegativeCacheExpires() async throws {
        let path = "/example.com/toy/@v/main.info"
        let isThere = Mutex(true)
        try await FaultUpstream.serving { _ in
            [
                isThere.withLock { $0 }
                    ? .send(.answer(200, #"{"Version":"v1.0.0"}"#)) : .send(.answer(404, "no such branch"))
            ]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.go = {
                $0.missFor = .zero
                $0.refreshTimeout = .seconds(20)
            }
            try await TestNode.running(settings) { node in
                // The branch is made, removed, made again and removed again, with the same words.
                for _ in 0..<2 {
                    isThere.withLock { $0 = true }
                    try await waitUntil { await node.get(path).status == 200 }
                    isThere.withLock { $0 = false }
                    node.clock.advance(seconds: 61)
                    try await waitUntil { await node.get(path).status == 404 }
                    for _ in 0..<3 { #expect(await node.get(path).text == "no such branch") }
                    node.clock.advance(seconds: 61)
                    #expect(await node.get(path).text == "no such branch")
                }
            }
        }
    }

    @Test func namesThatExceedTheLimitDoNotMakeOthersStale() async throws {
        let stuck = ["/example.com/one/@v/list", "/example.com/two/@v/list"]
        let other = "/example.com/toy/@v/list"
        try await FaultUpstream.serving { asked in
            stuck.contains(asked.path) && asked.count > 1
                ? [.hang] : [.send(.answer(200, "v1.\(asked.count).0\n"))]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.go = { $0.refreshTimeout = .seconds(2) }
            try await TestNode.running(settings) { node in
                for path in stuck + [other] { _ = await node.get(path) }
                node.clock.advance(seconds: 86_400)
                for path in stuck { #expect(await node.get(path).text == "v1.1.0\n") }
                #expect(await node.get(other).text == "v1.2.0\n")
            }
        }
    }

    /// The go command asks for every folder on a module's path, and waits for all answers.
    @Test(arguments: [false, true]) func servesStaleNotFoundWhenUpstreamIsUnreachable(isThere: Bool)
        async throws
    {
        let path = "/example.com/@v/list"
        let gate = FaultUpstream.Gate()
        try await FaultUpstream.serving { asked in
            if asked.path == path, asked.count == 1 { return [.send(.answer(404, "no such module"))] }
            if asked.path == path { return [.wait(gate), .send(.answer(200, "v1.0.0\n"))] }
            return isThere ? [.send(.answer(200, "here"))] : [.hang]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.go = { $0.missFor = .zero }
            (settings.timeout.quiet, settings.timeout.signOfLife) = (
                .milliseconds(20), .seconds(isThere ? 60 : 1)
            )
            // Else its last answer was a moment ago.
            settings.timeout.initialBackoff = .zero
            try await TestNode.running(settings) { node in
                #expect(await node.get(path).status == 404)
                async let got = node.get(path)
                if isThere {
                    // Somebody lives there, who may know of a new module and takes long to say so.
                    try await waitUntil { upstream.asked.contains { $0.path != path } }
                    try await Task.sleep(for: .milliseconds(50))
                    gate.open()
                    #expect(await got.text == "v1.0.0\n")
                } else {
                    #expect(await got.text == "no such module")
                    // From now on nobody waits.
                    #expect(await node.get(path).text == "no such module")
                }
            }
        }
    }

    @Test(arguments: [true, false])
    func refusalHidesCachedContentUnlessTheNodesLoginWasRejected(hasLogin: Bool) async throws {
        let path = "/example.com/toy/@v/list"
        try await FaultUpstream.serving { asked in
            [.send(asked.count == 1 ? .answer(200, "v1.0.0\n") : .answer(403, "who are you?"))]
        } _: { upstream in
            let settings = try RedirectedModuleTests.settings(upstream.url, loginAt: upstream.url)
            try await TestNode.running(hasLogin ? settings : TestNode.Settings(upstream.url)) { node in
                let headers = hasLogin ? RedirectedModuleTests.insider : [:]
                _ = await node.get(path, headers: headers)
                node.clock.advance(seconds: 86_400)
                let got = await node.get(path, headers: headers)
                #expect(got.text == (hasLogin ? "v1.0.0\n" : "who are you?"))
                #expect(upstream.count(path) == 2)
            }
        }
    }

    @Test func findsNewTagAfterNegativeCacheExpires() async throws {
        let isTagged = Mutex(false)
        let module = TestModule()
        try await FaultUpstream.serving { _ in
            isTagged.withLock { $0 }
                ? [.send(.answer(200, module.info))] : [.send(.answer(404, "no such tag"))]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.go = { $0.missFor = .zero }
            try await TestNode.running(settings) { node in
                #expect(await node.get(module.infoPath).status == 404)
                isTagged.withLock { $0 = true }
                #expect(await node.get(module.infoPath).text == module.info)
            }
        }
    }

    @Test func listsCachedVersionsWhenOffline() async throws {
        let cached = TestModule("example.com/toy", "v1.9.0")
        try await FaultUpstream.serving { asked in
            switch asked.path {
            case cached.listPath: [.send(.answer(200, "v1.0.0\nv1.10.0\n"))]
            case cached.zipPath: [.send(.answer(200, cached.zip))]
            default: [.send(.answer(404, "no"))]
            }
        } _: { upstream in
            try await TestNode.running(TestNode.Settings(upstream.url)) { node in
                #expect(await node.get(cached.listPath).text == "v1.0.0\nv1.10.0\n")
                #expect(await node.get(cached.zipPath).isComplete)
                try await node.waitUntilHeld(cached.zipName)
                try await upstream.stop()
                node.clock.advance(seconds: 3600)
                // What is listed and not held cannot be had.
                try await waitUntil { await node.get(cached.listPath).text == "v1.9.0\n" }
                let offline = await node.get(cached.listPath)
                #expect(offline.headers["Warning"]?.hasPrefix("111 ") == true)
                #expect(offline.headers["Age"] == "3600")
                #expect(await node.get(cached.zipPath).body == cached.zip)
                let missing = await node.get("/example.com/toy/@v/v1.0.0.zip")
                #expect(missing.status == 503)
                #expect(missing.headers["Content-Type"]?.hasPrefix("text/plain") == true)
            }
        }
    }

    @Test func treatsRateLimitedUpstreamAsUnreachable() async throws {
        let cached = TestModule("example.com/toy", "v1.9.0")
        try await FaultUpstream.serving { asked in
            [.send(asked.path == cached.zipPath ? .answer(200, cached.zip) : .answer(429, "slow down"))]
        } _: { upstream in
            try await TestNode.running(TestNode.Settings(upstream.url)) { node in
                #expect(await node.get(cached.zipPath).isComplete)
                try await node.waitUntilHeld(cached.zipName)
                #expect(await node.get(cached.listPath).text == "v1.9.0\n")
                #expect(await node.get("/example.com/other/@v/list").status == 429)
            }
        }
    }

    @Test func startsWithAllUpstreamsDown() async throws {
        let module = TestModule()
        let directory = TestNode.temporaryDirectory()
        defer { TestNode.remove(directory) }
        let url = try await FaultUpstream.serving { asked in
            asked.path == module.zipPath
                ? [.send(.answer(200, module.zip))] : [.send(.answer(200, module.mod))]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.directory = directory
            try await TestNode.running(settings) { node in
                _ = await node.get(module.zipPath)
                _ = await node.get(module.modPath)
                try await node.waitUntilHeld(module.zipName)
            }
            return upstream.url
        }
        var settings = TestNode.Settings(url)
        settings.directory = directory
        try await TestNode.running(settings) { node in
            #expect(await node.get(module.zipPath).body == module.zip)
            #expect(await node.get(module.modPath).body == module.mod)
            // No list was ever seen: the versions held are what is known.
            #expect(await node.get(module.listPath).text == "v1.0.0\n")
            #expect(await node.get("/example.com/other/@v/list").status == 503)
            #expect(await node.get("/example.com/toy/@latest").text == #"{"Version":"v1.0.0"}"#)
        }
    }

    @Test func unresponsiveUpstreamCostsOneTimeout() async throws {
        try await FaultUpstream.serving { _ in
            [.hang]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.client = { $0.firstByteTimeout = .seconds(2) }
            settings.timeout.initialBackoff = .seconds(3600)
            settings.timeout.maximumBackoff = .seconds(3600)
            try await TestNode.running(settings) { node in
                let start = ContinuousClock.now
                #expect(await node.get("/example.com/toy/@v/v1.0.0.info").status == 504)
                try await waitUntil { node.pool.health.map(\.health.state.isDown) == [true] }
                for minor in 1...20 {
                    #expect(await node.get("/example.com/toy/@v/v1.\(minor).0.info").status == 503)
                }
                // The others are probes, of which one is pending at a time to notice the end of the silence.
                let paths = upstream.asked.map(\.path)
                #expect(paths.filter { $0 != "/" } == ["/example.com/toy/@v/v1.0.0.info"])
                #expect(paths.count <= 3 + Int((.now - start) / .seconds(3)))
                #expect(node.pool.health.map(\.health.state.isDown) == [true])
            }
        }
    }

    @Test func probeDetectsUpstreamRecovery() async throws {
        let isDead = Mutex(true)
        try await FaultUpstream.serving { asked in
            isDead.withLock { $0 } ? [.reset] : [.send(.answer(asked.path == "/" ? 404 : 200, "v1.0.0\n"))]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.timeout.initialBackoff = .milliseconds(1)
            try await TestNode.running(settings) { node in
                #expect(await node.get("/example.com/toy/@v/list").status == 503)
                // As long as it is only suspected, a request may be answered before any probe.
                try await waitUntil { node.pool.health.map(\.health.state.isDown) == [true] }
                isDead.withLock { $0 = false }
                try await waitUntil { await node.get("/example.com/toy/@v/list").status == 200 }
                #expect(upstream.count("/") >= 1)
                #expect(node.pool.health.map(\.health.state) == [.up])
            }
        }
    }

    @Test func hitsAreAnsweredOnTheEventLoopWhileFortyMissesStall() async throws {
        let module = TestModule()
        let gate = FaultUpstream.Gate()
        try await FaultUpstream.serving { asked in
            asked.path == module.modPath
                ? [.send(.answer(200, module.mod))] : [.wait(gate), .send(.answer(404, "late"))]
        } _: { upstream in
            var settings = TestNode.Settings(upstream.url)
            settings.client = { $0.firstByteTimeout = .seconds(60) }
            try await TestNode.running(settings) { node in
                _ = await node.get(module.modPath)
                try await withThrowingTaskGroup(of: Int.self) { group in
                    for number in 0..<40 {
                        group.addTask { await node.get("/example.com/miss\(number)/@v/v1.0.0.mod").status }
                    }
                    try await waitUntil { Set(upstream.asked.map(\.path)).subtracting(["/"]).count == 41 }
                    var longest = Duration.zero
                    for _ in 0..<2000 {
                        let start = ContinuousClock.now
                        let (response, isNow) = await node.response(module.modPath)
                        longest = max(longest, ContinuousClock.now - start)
                        try #require(isNow)
                        try #require(response.status.code == 200)
                    }
                    print("2,000 hits beside 40 stalled misses: the longest took \(longest)")
                    gate.open()
                    for try await status in group { #expect(status == 404) }
                }
            }
        }
    }
}

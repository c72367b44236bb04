import Foundation
import Testing

/// One zip, many things that can happen to it.
@Suite("A download through a node", .timeLimit(.minutes(5)))
struct DownloadTests {
    static let zip = "/golang.org/x/text/@v/v0.7.0.zip"

    static func file(_ release: String, _ path: String = zip) throws -> [UInt8] {
        guard let data = FileManager.default.contents(atPath: Project.tree(release) + path) else {
            throw TestFailure("no \(path) in the tree of \(release)")
        }
        return Array(data)
    }

    /// Fetches, and says once in `begun` that the body has begun to come, or that it never will.
    static func fetchTelling(_ url: String, _ begun: AsyncStream<Void>.Continuation) async throws
        -> HTTPAnswer
    {
        try await blocking {
            var told = false
            defer { if !told { begun.yield() } }
            return try HTTPAnswer.get(url) {
                told = true
                begun.yield()
            }
        }
    }

    @Test func coalescesConcurrentRequestsForColdZip() async throws {
        var plan = SitePlan.modules
        plan.node = { upstream in
            var node = try Node.Plan(upstream: upstream, proxy: "modules")
            // Upstream stalls until all have begun, however long that takes on a busy machine.
            node.settings = ["upstream": ["stall_timeout = \"5m\""]]
            return node
        }
        try await withSite(plan) { site in
            let expected = try Self.file("1.27.3")
            try await site.upstream.set([.init(path: "/modules" + Self.zip, action: "stall", at: 1 << 20)])
            let url = site.node.url + Self.zip
            let (begun, begins) = AsyncStream.makeStream(of: Void.self)
            try await withThrowingTaskGroup(of: HTTPAnswer.self) { group in
                for _ in 0..<32 { group.addTask { try await Self.fetchTelling(url, begins) } }
                var waiting = 32
                for await _ in begun {
                    waiting -= 1
                    if waiting == 0 { break }
                }
                try await site.upstream.liftFaults()
                for try await answer in group {
                    #expect(answer.status == 200)
                    let same = answer.body == expected
                    #expect(same, "the bytes differ")
                }
            }
            let counts = try await site.upstream.counts()
            #expect(counts["/modules" + Self.zip]?.requests == 1, "\(site.node.log.suffix(2000))")
        }
    }

    @Test func goModMissMakesOneRequestAndSkipsZip() async throws {
        try await withSite(.modules) { site in
            let path = "/github.com/!burnt!sushi/toml/@v/v1.2.0.mod"
            let answer = try await fetch(site.node.url + path)
            #expect(answer.body == (try Self.file("1.27.3", path)))
            let counts = try await site.upstream.counts().filter { $0.key.hasPrefix("/modules/") }
            #expect(counts.mapValues(\.requests) == ["/modules" + path: 1])
        }
    }

    @Test(arguments: [0, 1, 4096, 1 << 20, 5_000_000, -1])
    func neverMixesZipBytesFromTwoUpstreams(cut: Int) async throws {
        let first = try Self.file("1.26.6")
        let second = try Self.file("1.27.3")
        let differ = first != second
        try #require(differ, "both Go releases deflate alike: this test needs two that differ")
        let plan = SitePlan(trees: ["modules": Project.tree("1.26.6"), "other": Project.tree("1.27.3")]) {
            let proxies = [try $0.proxy("modules"), try $0.proxy("other")]
            return Node.Plan(
                upstreams: proxies.map(\.url).joined(separator: "|"), databases: [.init(proxies[0])],
                settings: Node.Plan.quick)
        }
        try await withSite(plan) { site in
            let offset = cut < 0 ? first.count + cut : cut
            try await site.upstream.set([.init(path: "/modules" + Self.zip, action: "cut", at: offset)])
            // Every response is cut, so at 4096 bytes the node resumes the download about 2,000 times.
            let answer = try await fetch(site.node.url + Self.zip, seconds: 240)
            if answer.status == 200, answer.isShort {
                let isPrefix = first.starts(with: answer.body) || second.starts(with: answer.body)
                #expect(isPrefix, "a mixture")
            } else if answer.status == 200 {
                let isOne = answer.body == first || answer.body == second
                #expect(isOne, "a mixture")
            } else {
                #expect(answer.status >= 500, "\(answer.text)")
            }

            let client = try site.client("1.27.3")
            let outcome = try await client.run(["mod", "download", "golang.org/x/text@v0.7.0"])
            #expect(outcome.succeeded || !outcome.text.contains("SECURITY ERROR"), "\(outcome.text)")
            try await site.upstream.liftFaults()
            var after = try await fetch(site.node.url + Self.zip)
            // With patience this short a busy machine may break off one more body.
            for _ in 0..<3 where after.isShort { after = try await fetch(site.node.url + Self.zip) }
            #expect(after.status == 200)
            #expect(!after.isShort)
            let isOne = after.body == first || after.body == second
            #expect(isOne, "a mixture")
        }
    }

    @Test func servesCompleteZipAfterCrashMidDownload() async throws {
        try await withSite(.modules) { site in
            let expected = try Self.file("1.27.3")
            try await site.upstream.set([.init(path: "/modules" + Self.zip, action: "stall", at: 3 << 20)])
            let url = site.node.url + Self.zip
            let (begun, begins) = AsyncStream.makeStream(of: Void.self)
            let cutOff = Task { try await Self.fetchTelling(url, begins) }
            for await _ in begun { break }
            try await site.killAndRestartNode()
            let answer = try await cutOff.value
            #expect(answer.isShort, "nothing more could come from a dead node")
            let isPrefix = expected.starts(with: answer.body)
            #expect(isPrefix)

            try await site.upstream.liftFaults()
            let after = try await fetch(site.node.url + Self.zip)
            #expect(after.status == 200)
            let same = after.body == expected
            #expect(same, "the bytes differ")
            let outcome = try await site.client("1.27.3").run(["mod", "download", "golang.org/x/text@v0.7.0"])
            #expect(outcome.succeeded, "\(outcome.text)")
        }
    }

    @Test func servesCommittedContentOfflineAfterCrash() async throws {
        try await withSite(.modules) { site in
            let before = try await site.client("1.27.3").run(["mod", "download", "golang.org/x/text@v0.7.0"])
            try #require(before.succeeded, "\(before.text)")
            try await site.stopUpstream()
            try await site.killAndRestartNode()
            let after = try await site.client("1.27.3").run(["mod", "download", "golang.org/x/text@v0.7.0"])
            #expect(after.succeeded, "\(after.text)")
        }
    }

    @Test func timesOutOnUnresponsiveUpstreamAndDetectsRecovery() async throws {
        try await withSite(.modules) { site in
            let cached = "/golang.org/x/sync/@v/v0.1.0.mod"
            #expect(try await fetch(site.node.url + cached).status == 200)
            try await site.upstream.set([.init(path: "/modules/.*", action: "silence")])

            let clock = ContinuousClock()
            let wanted = site.node.url + "/golang.org/x/sys/@v/v0.3.0.mod"
            let start = clock.now
            let first = try await fetch(wanted)
            let cost = start.duration(to: clock.now)
            #expect((502...504).contains(first.status))
            #expect(cost > .seconds(1), "the first request took \(cost)")
            #expect(first.headers["content-type"]?.hasPrefix("text/plain") == true)

            for path in ["/golang.org/x/term/@v/v0.3.0.mod", "/golang.org/x/net/@v/v0.7.0.mod"] {
                let again = clock.now
                #expect((502...504).contains(try await fetch(site.node.url + path).status))
                #expect(again.duration(to: clock.now) < .seconds(10))
            }
            let hit = clock.now
            #expect(try await fetch(site.node.url + cached).status == 200)
            #expect(hit.duration(to: clock.now) < cost / 2, "a hit waits for the upstream")

            try await site.upstream.liftFaults()
            let deadline = clock.now + .seconds(40)
            var recovered = false
            while !recovered, clock.now < deadline { recovered = try await fetch(wanted).status == 200 }
            #expect(recovered, "the upstream is back and the node has not noticed")
        }
    }
}

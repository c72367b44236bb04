import Foundation
import ServerTesting
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport

/// Nodes that fetch for each other, as their users set them up.
@Suite("The program below a parent", .serialized)
struct ParentProcessTests {
    private static let image = "/v2/team/app/manifests/1?ns=registry.corp.example"

    /// A node that asks nobody, with an image of a registry that only it knows.
    private func office(_ image: TestImage, isPublic: Bool = true) async throws -> (
        NodeProcess, TestProcess, String
    ) {
        let office = try NodeProcess()
        let config = try office.folder.write(
            """
            sumdb = []
            [registry]
            public = false
            default = ""
            fresh_for = "1d"
            [[registry.upstream]]
            name = "registry.corp.example"
            url = "http://127.0.0.1:1"
            [[policy]]
            repository = "banned"
            action = "deny"
            reason = "nobody here runs that"
            [[access.rule]]
            content = "*"
            who = "anyone"
            give = "private"

            """, to: "c.toml")
        let layout = office.folder.path + "/layout"
        try TestImage.write(image.layout(annotations: [:]), below: layout)
        let words = ["import", "--config", config, "--as", "registry.corp.example/team/app:1", layout]
        let imported = try await TestProcess.run(
            NodeProcess.program, words + (isPublic ? ["--public"] : []), environment: office.environment)
        try #require(imported.status == 0, "\(imported.errors)")
        let (process, url) = try await office.start("--config", config)
        return (office, process, url)
    }

    private func end(_ process: TestProcess) async throws {
        process.signal(SIGTERM)
        #expect(try await process.wait().status == 0)
    }

    @Test func pullsThroughParentChainAndServesDuringOutage() async throws {
        let image = try TestImage()
        let (node, head, office) = try await office(image)
        defer { withExtendedLifetime(node.folder) {} }
        var (region, branch) = (try NodeProcess(), try NodeProcess())
        region.environment["EDGENODE_UPSTREAM_PARENT"] = office
        let (middle, regionURL) = try await region.start()
        branch.environment["EDGENODE_UPSTREAM_PARENT"] = regionURL
        let (process, url) = try await branch.start()

        let there = try await NodeProcess.get(office + Self.image)
        let here = try await NodeProcess.get(url + Self.image)
        #expect(there.status == 200 && here == there, "\(here)")
        // Another registry's image of that name is none, and the reason comes from where it is known.
        let other = try await NodeProcess.get(url + "/v2/other.example/team/app/manifests/1")
        #expect(
            other.status != 200 && other.body.contains("other.example is not among the registries"),
            "\(other)")
        let banned = try await NodeProcess.get(url + "/v2/registry.corp.example/banned/manifests/1")
        #expect(banned.status == 403 && banned.body.contains("nobody here runs that"), "\(banned)")

        let status = try await branch.run("status")
        #expect(
            status.output.contains("parent") && status.output.contains("\(regionURL)/ up"), "\(status.output)"
        )
        let doctor = try await branch.run("doctor")
        #expect(doctor.output.contains("\(regionURL)/ is reachable"), "\(doctor.output)")
        try await end(middle)
        try await end(head)
        #expect(try await NodeProcess.get(url + Self.image) == there)

        // That the parent is away is said once, and not of every registry that would be asked there.
        var words = ""
        for _ in 0..<50 where !words.contains("DOWN") {
            _ = try await NodeProcess.get(url + "/v2/docker.io/library/app/manifests/1")
            words = try await branch.run("status").output
        }
        #expect(words.contains("DOWN") && words.contains("registry.corp.example: 1 repository,"), "\(words)")
        #expect(!words.contains("quay.io") && !words.contains("docker.io"), "\(words)")
        try await end(process)
    }

    @Test func parentsPrivateImageRequiresAccessRule() async throws {
        let (node, head, office) = try await office(try TestImage(), isPublic: false)
        defer { withExtendedLifetime(node.folder) {} }
        for (rule, status) in [
            ("", 401), ("[[access.rule]]\ncontent = \"oci\"\nwho = \"anyone\"\ngive = \"private\"\n", 200),
        ] {
            let branch = try NodeProcess()
            let config = try branch.folder.write("\(rule)[upstream]\nparent = \"\(office)\"\n", to: "c.toml")
            let (process, url) = try await branch.start("--config", config)
            let got = try await NodeProcess.get(url + "/v2/registry.corp.example/team/app/manifests/1")
            #expect(got.status == status, "\(got)")
            try await end(process)
        }
        try await end(head)
    }

    @Test func usesPeerStreamsWhenParentIsMember() async throws {
        let (node, alone, _) = try await office(try TestImage())
        try await end(alone)
        var (office, branch) = (node, try NodeProcess())
        let location = "127.0.0.1:\(try NodeProcess.freePort())"
        office.environment["EDGENODE_CLUSTER_LISTEN"] = location
        office.environment["EDGENODE_CLUSTER_PARENT"] = "true"
        branch.environment["EDGENODE_CLUSTER_LISTEN"] = "127.0.0.1:\(try NodeProcess.freePort())"
        branch.environment["EDGENODE_UPSTREAM_PARENT"] = "cluster"
        let made = try await office.run("cluster", "init", "--zone", "hq")
        try #require(made.status == 0, "\(made)")
        let token = try await office.run("cluster", "invite", "--zone", "oslo", "--address", location).output
        let joined = try await branch.run("join", "-", input: token)
        try #require(joined.status == 0, "\(joined)")
        let (head, there) = try await office.start("--config", office.folder.path + "/c.toml")
        let (process, here) = try await branch.start()
        let key = try await branch.run("key").output.trimmingCharacters(in: .newlines)
        _ = try await head.waitForErrors(containing: "\(key) joined")

        let manifest = try await NodeProcess.get(there + Self.image)
        let got = try await NodeProcess.get(here + Self.image)
        #expect(manifest.status == 200 && got == manifest, "\(got)")
        let banned = try await NodeProcess.get(here + "/v2/registry.corp.example/banned/manifests/1")
        #expect(banned.status == 403 && banned.body.contains("nobody here runs that"), "\(banned)")
        let status = try await branch.run("status")
        #expect(status.output.contains(" cluster up"), "\(status.output)")
        try await end(head)
        #expect(try await NodeProcess.get(here + Self.image) == manifest)
        try await end(process)
    }

    @Test func resumesModuleAfterParentIsKilled() async throws {
        var seed: UInt64 = 1
        let words = (0..<300_000).map { _ in
            seed = seed &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return String(seed >> 40, radix: 36)
        }
        let module = TestModule(
            "example.com/large", "v1.0.0", "// \(words.joined(separator: " "))\npackage m\n")
        let port = try NodeProcess.freePort()
        let (origin, source) = try await modules(module)
        var (office, branch) = (try NodeProcess(), try NodeProcess())
        office.environment["EDGENODE_GO_UPSTREAMS"] = source
        office.environment["EDGENODE_NODE_LISTEN"] = "127.0.0.1:\(port)"
        branch.environment["EDGENODE_GO_UPSTREAMS"] = nil
        branch.environment["EDGENODE_UPSTREAM_PARENT"] = "http://127.0.0.1:\(port)"
        for node in [office, branch] { _ = try node.folder.write("sumdb = []\n", to: "c.toml") }
        let (head, _) = try await office.start("--config", try slow(office))
        let (process, url) = try await branch.start("--config", branch.folder.path + "/c.toml")

        let path = branch.folder.path + "/got.zip"
        async let pulled = TestProcess.run(
            "/usr/bin/curl", ["-sf", "-m", "60", "-o", path, "\(url)/example.com/large/@v/v1.0.0.zip"])
        try await received(url, atLeast: module.zip.count / 4)
        head.signal(SIGKILL)
        _ = try await head.wait()
        let (again, _) = try await office.start("--config", office.folder.path + "/c.toml")
        #expect(try await pulled.status == 0)
        #expect(try Data(contentsOf: URL(fileURLWithPath: path)) == Data(module.zip))
        let bytes = try await received(url, atLeast: module.zip.count)
        #expect(bytes < module.zip.count * 11 / 10, "\(bytes) bytes came for \(module.zip.count)")
        for node in [again, process, origin.process] { try await end(node) }
        withExtendedLifetime(origin.node.folder) {}
    }

    /// A node that has a module and asks nobody.
    private func modules(_ module: TestModule) async throws -> (
        (node: NodeProcess, process: TestProcess), String
    ) {
        let node = try NodeProcess()
        let config = try node.folder.write("sumdb = []\n", to: "c.toml")
        for (name, bytes) in module.tree {
            let location = URL(fileURLWithPath: node.folder.path + "/tree/" + name)
            try FileManager.default.createDirectory(
                at: location.deletingLastPathComponent(), withIntermediateDirectories: true)
            try Data(bytes).write(to: location)
        }
        let imported = try await node.run(
            "import", "--config", config, "--public", node.folder.path + "/tree")
        try #require(imported.status == 0, "\(imported.errors)")
        let (process, url) = try await node.start("--config", config)
        return ((node, process), url)
    }

    /// A configuration by which a node fetches slowly.
    private func slow(_ node: NodeProcess) throws -> String {
        try node.folder.write("sumdb = []\n[line]\nrate = \"1 MiB/s\"\n", to: "slow.toml")
    }

    /// Waits until so many bytes have come from a node's upstreams.
    @discardableResult
    private func received(_ url: String, atLeast count: Int) async throws -> Int {
        var bytes = 0
        try await waitUntil(timeout: .seconds(180), every: .milliseconds(20)) {
            let lines = try await NodeProcess.get(url + "/metrics").body.split(separator: "\n")
            bytes = lines.filter { $0.hasPrefix("edgenode_upstream_bytes_total{") }.compactMap {
                $0.split(separator: " ").last.flatMap { Int($0) }
            }.reduce(0, +)
            return bytes >= count
        }
        return bytes
    }

    @Test func reportsNodesOfParentLoopImmediately() async throws {
        var (one, other) = (try NodeProcess(), try NodeProcess())
        let port = try NodeProcess.freePort()
        one.environment["EDGENODE_UPSTREAM_PARENT"] = "http://127.0.0.1:\(port)"
        one.environment["EDGENODE_NODE_NAME"] = "oslo"
        one.environment["EDGENODE_GO_UPSTREAMS"] = nil
        let (first, url) = try await one.start()
        other.environment["EDGENODE_UPSTREAM_PARENT"] = url
        other.environment["EDGENODE_NODE_LISTEN"] = "127.0.0.1:\(port)"
        other.environment["EDGENODE_NODE_NAME"] = "hq"
        other.environment["EDGENODE_GO_UPSTREAMS"] = nil
        let (second, _) = try await other.start()
        for path in ["/example.com/m/@v/list", "/example.com/m/@v/v1.0.0.zip", "/v2/library/app/manifests/1"]
        {
            let got = try await NodeProcess.get(url + path)
            #expect(got.status >= 500 && got.body.contains("oslo -> hq -> oslo"), "\(path): \(got)")
        }
        try await end(first)
        try await end(second)
    }
}

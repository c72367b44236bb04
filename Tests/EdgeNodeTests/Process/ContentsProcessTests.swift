import Foundation
import Support
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport

@Suite("Listing and removing content", .serialized)
struct ContentsProcessTests {
    private struct Contents: Decodable {
        struct Item: Decodable {
            var kind: String
            var name: String
            var platforms: [String]?
            var complete: Bool
            var bytes: Int
            var `private`: Bool
            var pinned: Bool
        }
        var contents: [Item]
    }

    private struct Removal: Decodable {
        struct Shared: Decodable {
            var name: String
            var bytes: Int
        }
        var removed: [String]
        var freed: Int
        var shared: [Shared]

        enum CodingKeys: String, CodingKey {
            case removed, shared
            case freed = "freed_bytes"
        }
    }

    /// Two images, one of them in two repositories, and two versions of a module.
    private func node() async throws -> NodeProcess {
        var node = try NodeProcess()
        // Nobody answers there.
        let port = try NodeProcess.freePort()
        node.environment["EDGENODE_CONFIG"] = try node.folder.write(
            """
            sumdb = []
            [[registry.upstream]]
            name = "one.test"
            url = "http://127.0.0.1:\(port)"
            [[registry.upstream]]
            name = "two.test"
            url = "http://127.0.0.1:\(port)"
            [[access.token]]
            name = "ops"
            role = "operator"
            sha256 = "\(Digest(of: Self.operatorToken.utf8).hex)"
            [[access.token]]
            name = "ci"
            sha256 = "\(Digest(of: Self.viewerToken.utf8).hex)"
            [[access.rule]]
            content = "oci/two.test"
            who = "token:ci"
            give = "private"
            """, to: "c.toml")
        let (first, second) = (try TestImage(seed: 1), try TestImage(seed: 2))
        for (image, folder) in [(first, "one"), (second, "two")] {
            try TestImage.write(image.layout(annotations: [:]), below: "\(node.folder.path)/\(folder)")
        }
        let tree = [
            TestModule("example.com/m", "v1.0.0"), TestModule("example.com/m", "v1.1.0", "package n\n"),
        ]
        .reduce(into: [String: [UInt8]]()) { $0.merge($1.tree) { $1 } }
        try TestImage.write(tree, below: node.folder.path + "/tree")
        let imports = [
            ["--public", "--as", "one.test/team/app:1", "one"],
            ["--public", "--as", "one.test/team/app:2", "two"],
            ["--as", "two.test/copy:1", "one"], ["tree"],
        ]
        for arguments in imports {
            let path = "\(node.folder.path)/\(arguments.last ?? "")"
            let result = try await TestProcess.run(
                NodeProcess.program, ["import"] + arguments.dropLast() + [path], environment: node.environment
            )
            #expect(result.status == 0, "\(result.errors)")
        }
        return node
    }

    private func list(_ node: NodeProcess, _ arguments: String...) async throws -> [Contents.Item] {
        let result = try await TestProcess.run(
            NodeProcess.program, ["ls", "--json"] + arguments, environment: node.environment)
        #expect(result.status == 0, "\(result.errors)")
        return try JSONDecoder().decode(Contents.self, from: Data(result.output.utf8)).contents
    }

    @Test(arguments: [true, false])
    func listsRemovesAndExplainsWithOrWithoutRunningNode(isRunning: Bool) async throws {
        let node = try await node()
        let running = isRunning ? try await node.start() : nil

        let all = try await list(node)
        #expect(
            all.map(\.name) == [
                "one.test/team/app:1", "one.test/team/app:2", "two.test/copy:1", "example.com/m@v1.0.0",
                "example.com/m@v1.1.0",
            ])
        #expect(all.prefix(3).allSatisfy { $0.platforms == ["linux/amd64", "linux/arm64"] && $0.complete })
        #expect(all.map(\.private) == [false, false, true, true, true])
        #expect(all[0].bytes == (try TestImage(seed: 1)).parts.reduce(0) { $0 + $1.bytes.count })
        #expect(try await list(node, "app:2", "m@v1.0").map(\.name) == [all[1].name, all[3].name])
        #expect(try await list(node, "--modules", "--limit", "1").map(\.name) == ["example.com/m@v1.0.0"])
        #expect(try await list(node, "--unused", "1d").isEmpty)
        let table = try await node.run("ls", "one.test/*")
        #expect(table.output.hasPrefix("NAME "), "\(table.output)")
        #expect(table.output.split(separator: "\n").count == 3 && table.errors == "2 images\n")

        // Pinned things stay, and the way out is named.
        #expect(try await node.run("pin", "one.test/team/app:1").status == 0)
        #expect(try await list(node, "--pinned").map(\.name) == ["one.test/team/app:1"])
        for name in ["one.test/team/app:1", "one.test/team/app"] {
            let kept = try await node.run("rm", name)
            #expect(kept.status == 1)
            #expect(kept.errors.contains("edgenode unpin 'oci/one.test/team/app:1'"), "\(kept.errors)")
        }
        #expect(try await list(node).count == 5)
        #expect(try await node.run("unpin", "oci/one.test/team/app:1").status == 0)

        // The other repository has all of it too.
        let trial = try await node.run("rm", "--dry-run", "one.test/team/app:1")
        #expect(trial.output.hasPrefix("would remove one.test/team/app:1\n"), "\(trial.output)")
        #expect(try await list(node).count == 5)
        let shared = try await removal(node, "one.test/team/app:1")
        #expect(shared.removed == ["one.test/team/app:1"] && shared.freed == 0)
        #expect(shared.shared.reduce(0) { $0 + $1.bytes } == all[0].bytes, "\(shared)")
        #expect(shared.shared.allSatisfy { $0.name.hasPrefix("two.test/copy") })

        // Nobody needs the other one.
        let freed = try await removal(node, "one.test/team/app")
        #expect(freed.removed == ["one.test/team/app:2"] && freed.freed > 0 && freed.shared.isEmpty)
        #expect(try await removal(node, "example.com/m@v1.0.0").removed == ["example.com/m@v1.0.0"])
        #expect(
            try await list(node).map(\.name) == ["two.test/copy:1", "example.com/m@v1.1.0"])
        if let url = running?.url {
            #expect(try await NodeProcess.get(url + "/v2/one.test/team/app/manifests/2").status != 200)
            #expect(try await NodeProcess.get(url + "/v2/one.test/team/app/tags/list").status != 200)
        }
        let again = try await node.run("rm", "one.test/team/app:2")
        #expect(again.status == 1 && again.errors.contains("one.test/team/app:2 is not cached"))

        let why = try await node.run("why", "two.test/copy:1")
        #expect(why.output.contains("  cached") && why.output.contains("yes, "), "\(why.output)")
        #expect(why.output.contains("an imported file") && why.output.contains("private"))
        let gone = try await node.run("why", "one.test/team/app:2")
        #expect(gone.output.contains("  no\n"), "\(gone.output)")
        #expect(!isRunning || gone.output.contains("not served"), "\(gone.output)")
        running?.process.signal(SIGTERM)
        _ = try await running?.process.wait()
    }

    private func removal(_ node: NodeProcess, _ name: String) async throws -> Removal {
        let result = try await node.run("rm", "--json", name)
        #expect(result.status == 0, "\(result.errors)")
        return try JSONDecoder().decode(Removal.self, from: Data(result.output.utf8))
    }

    private static let (operatorToken, viewerToken) = ("edgenode_ops", "edgenode_ci")

    @Test func contentsAPIEnforcesAccessRules() async throws {
        let node = try await node()
        let (process, url) = try await node.start()
        let api = url + "/api/v1/contents"
        func ask(_ url: String, _ arguments: String...) async throws -> (status: String, body: String) {
            let result = try await TestProcess.run(
                "/usr/bin/curl", ["-s", "-w", "%{http_code}", "-m", "60"] + arguments + [url])
            return (String(result.output.suffix(3)), String(result.output.dropLast(3)))
        }
        func names(_ body: String) throws -> [String] {
            try JSONDecoder().decode(Contents.self, from: Data(body.utf8)).contents.map(\.name)
        }
        #expect(try names(await ask(api).body) == ["one.test/team/app:1", "one.test/team/app:2"])
        let viewer = ["-u", "any:\(Self.viewerToken)"]
        #expect(
            try names(await ask(api, viewer[0], viewer[1]).body).suffix(2) == [
                "one.test/team/app:2", "two.test/copy:1",
            ])
        // The page caches its lists, but not across callers.
        for page in ["/", "/?find="] {
            let own = try await ask(url + page, viewer[0], viewer[1]).body
            #expect(own.contains("two.test/copy") && !own.contains("example.com/m"))
            #expect(
                try await !ask(url + page, "-u", "any:\(Self.operatorToken)").body.contains("two.test/copy"))
            #expect(try await !ask(url + page).body.contains("two.test/copy"))
        }
        #expect(try await ask(url + "/?login").status == "401")
        #expect(try await ask(url + "/?login", viewer[0], viewer[1]).status == "200")
        for (name, status) in [
            ("two.test/copy:1", "200"), ("example.com/m", "403"), ("example.com/m@v1.0.0", "403"),
        ] {
            #expect(
                try await ask(api + "/why?name=" + name, viewer[0], viewer[1]).status == status, "\(name)")
        }
        #expect(try names(await ask(api + "?kind=image&order=size&limit=1").body).count == 1)
        #expect(try await ask(api + "?order=best").status == "400")

        let one = "?name=one.test/team/app:1"
        #expect(try await ask(api + "/why" + one).status == "401")
        let why = try await ask(api + "/why" + one, viewer[0], viewer[1])
        #expect(why.status == "200" && why.body.contains("\"complete\" : true"), "\(why)")

        #expect(try await ask(api + one, "-X", "DELETE").status == "401")
        #expect(try await ask(api + one, "-X", "DELETE", viewer[0], viewer[1]).status == "403")
        let operate = ["-H", "Authorization: Bearer \(Self.operatorToken)"]
        #expect(try await ask(api, "-X", "DELETE", operate[0], operate[1]).status == "400")
        #expect(try await node.run("pin", "one.test/team/app:1").status == 0)
        #expect(try await ask(api + one, "-X", "DELETE", operate[0], operate[1]).status == "409")
        #expect(try await node.run("unpin", "one.test/team/app:1").status == 0)
        let removed = try await ask(api + one, "-X", "DELETE", operate[0], operate[1])
        #expect(removed.status == "200" && removed.body.contains("\"one.test/team/app:1\""), "\(removed)")
        #expect(try await ask(api + one, "-X", "DELETE", operate[0], operate[1]).status == "404")
        #expect(try names(await ask(api).body) == ["one.test/team/app:2"])
        process.signal(SIGTERM)
        _ = try await process.wait()
        let audit = try String(contentsOfFile: node.data + "/audit.log", encoding: .utf8)
        #expect(audit.contains(#""action":"remove","subject":"one.test/team/app:1","client":"127.0.0.1""#))
    }
}

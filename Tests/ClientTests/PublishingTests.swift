import Foundation
import Testing

/// A node in the place of a git server.
@Suite("Published modules", .timeLimit(.minutes(5)))
struct PublishingTests {
    @Test func publishedVersionIsImmutableAndSurvivesRestart() async throws {
        let scratch = try Scratch()
        let plan = Node.Plan(
            upstreams: "off", databases: [],
            settings: ["[go.hosted]": ["modules = \"corp.test/*\"", "push = \"anyone\""]])
        let node = try await Node.start(plan, in: try scratch.folder("node"))
        let folder = try scratch.folder("lib")
        func write(_ name: String, _ text: String) throws {
            let file = URL(fileURLWithPath: folder + "/" + name)
            try FileManager.default.createDirectory(
                at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
            try text.write(to: file, atomically: true, encoding: .utf8)
        }
        try write("go.mod", "module corp.test/lib\n\ngo 1.21\n")
        try write("lib.go", "package lib\n\nconst Name = \"first\"\n")
        try write("other/go.mod", "module corp.test/lib/other\n")
        try write(".git/config", "none\n")

        let first = try await node.command(["publish", folder, "corp.test/lib@v1.0.0"])
        #expect(first.code == 0 && first.text.contains("is published"), "\(first.text)")
        #expect(first.text.contains("without git:\n  go.mod\n  lib.go\n"), "\(first.text)")
        let again = try await node.command(["publish", folder, "corp.test/lib@v1.0.0"])
        #expect(again.code == 0 && again.text.contains("was already published"), "\(again.text)")
        try write("lib.go", "package lib\n\nconst Name = \"second\"\n")
        let changed = try await node.command(["publish", folder, "corp.test/lib@v1.0.0"])
        #expect(changed.code == 65 && changed.text.contains("versions are immutable"), "\(changed.text)")
        for (module, reason) in [
            ("corp.test/other@v1.0.0", "its go.mod declares"), ("corp.test/lib@v2.0.0", "major version"),
            ("else.test/lib@v1.0.0", "not match any [[go.hosted]]"),
        ] {
            let refused = try await node.command(["publish", folder, module])
            #expect(refused.code != 0 && refused.text.contains(reason), "\(refused.text)")
        }
        let second = try await node.command(["publish", folder, "corp.test/lib@v1.1.0"])
        #expect(second.code == 0, "\(second.text)")

        try await node.killAtOnce()
        let restarted = try await node.restarted()
        let client = try GoClient("1.27.3", proxy: restarted.url, database: "off", scratch: scratch)
        let listed = try await client.run(["list", "-m", "-versions", "corp.test/lib"])
        #expect(listed.text == "corp.test/lib v1.0.0 v1.1.0\n")
        try client.write(
            "main.go", "package main\n\nimport \"corp.test/lib\"\n\nfunc main() { println(lib.Name) }\n")
        for (version, name) in [("v1.0.0", "first"), ("latest", "second")] {
            let got = try await client.run(["get", "corp.test/lib@\(version)"])
            try #require(got.succeeded, "\(got.text)")
            let ran = try await client.run(["run", "."])
            #expect(ran.text == name + "\n")
        }
        let missing = try await blocking {
            try HTTPAnswer.get(restarted.url + "/corp.test/lib/@v/v1.2.0.info")
        }
        #expect(missing.status == 404)
        try await restarted.stop()
    }

    @Test func replicaServesVersionAfterPublishingNodeIsLost() async throws {
        let scratch = try Scratch()
        func start(_ name: String) async throws -> Node {
            let port = try freePort()
            let plan = Node.Plan(
                upstreams: "off", databases: [],
                settings: [
                    "[go.hosted]": ["modules = \"corp.test/*\"", "push = \"anyone\"", "copies = 2"],
                    "cluster": ["listen = \"127.0.0.1:\(port)\"", "advertise = \"127.0.0.1:\(port)\""],
                ])
            return try await Node.start(plan, in: try scratch.folder(name))
        }
        let one = try await start("one")
        let made = try await one.command(["cluster", "init", "--zone", "site"])
        try #require(made.code == 0, "\(made.text)")
        try await one.killAtOnce()
        let first = try await one.restarted()
        let invited = try await first.command([
            "cluster", "invite", "--zone", "site", "--role", "private",
        ])
        let token = invited.text.split(separator: "\n").first { $0.hasPrefix("edgenode-join-") }
        let two = try await start("two")
        let joined = try await two.command(["join", String(try #require(token, "\(invited.text)"))])
        try #require(joined.code == 0, "\(joined.text)")
        try await two.killAtOnce()
        let second = try await two.restarted()
        // Only a node that has met its peer waits for the replica before it acknowledges the version.
        let deadline = Date(timeIntervalSinceNow: 120)
        while try await !first.command(["peers"]).text.contains("alive") {
            try #require(Date() < deadline, "the nodes do not meet")
            _ = try await blocking { usleep(100_000) }
        }

        let folder = try scratch.folder("lib")
        try "module corp.test/lib\n".write(toFile: folder + "/go.mod", atomically: true, encoding: .utf8)
        try "package lib\n".write(toFile: folder + "/lib.go", atomically: true, encoding: .utf8)
        let published = try await first.command(["publish", folder, "corp.test/lib@v1.0.0"])
        try #require(published.code == 0, "\(published.text)")
        while true {
            let status = try await blocking { try HTTPAnswer.get(second.url + "/api/v1/status") }
            let text = status.text.filter { !$0.isWhitespace }
            if text.contains(#""versions":1"#), text.contains(#""lacking_copies":0"#) { break }
            try #require(Date() < deadline, "the version is not replicated: \(status.text)")
            _ = try await blocking { usleep(100_000) }
        }
        try await first.killAtOnce()
        for file in ["info", "mod", "zip"] {
            let answer = try await blocking {
                try HTTPAnswer.get(second.url + "/corp.test/lib/@v/v1.0.0.\(file)")
            }
            #expect(answer.status == 200, "\(file): \(answer.text)")
        }
        try await second.stop()
    }
}

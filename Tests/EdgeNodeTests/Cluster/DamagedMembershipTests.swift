import Foundation
import Testing

@testable import NodeTestSupport

/// A site does not lose its modules over its membership.
@Suite("A member whose cluster files are damaged", .serialized) struct DamagedMembershipTests {
    @Test(arguments: [("membership", 0), ("membership", 80), ("secret", 0)])
    func servesStandaloneReportsDamageAndCanRejoin(name: String, length: Int) async throws {
        var node = try NodeProcess()
        node.environment["EDGENODE_CLUSTER_LISTEN"] = "127.0.0.1:\(try NodeProcess.freePort())"
        #expect(try await node.run("cluster", "init").status == 0)
        let token = try await node.run("cluster", "invite", "--address", "127.0.0.1:4891").output
        let file = URL(filePath: node.data + "/cluster/" + name)
        let damaged = try Data(contentsOf: file).prefix(length)
        try damaged.write(to: file)
        try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: file.path)

        let (process, url) = try await node.start()
        let ready = try await NodeProcess.get(url + "/readyz")
        #expect(ready.status == 200 && ready.body.contains(file.path), "\(ready)")
        #expect(try await NodeProcess.get(url + "/metrics").body.contains("\nedgenode_cluster_alone 1\n"))
        #expect(try await NodeProcess.get(url).body.contains("alone: "))
        for words in [["status"], ["peers"], ["doctor", "--offline"]] {
            let said = try await TestProcess.run(NodeProcess.program, words, environment: node.environment)
            #expect((said.output + said.errors).contains("alone: \(file.path)"), "\(words): \(said)")
        }
        process.signal(SIGTERM)
        #expect(try await process.wait().errors.contains("running standalone: \(file.path)"))
        #expect(try Data(contentsOf: file) == damaged)

        let joined = try await node.run("join", "-", input: token)
        #expect(joined.status == 0, "\(joined)")
        #expect(try Data(contentsOf: URL(filePath: file.path + ".damaged")) == damaged)
        let (again, wellURL) = try await node.start()
        #expect(try await !NodeProcess.get(wellURL + "/readyz").body.contains("alone"))
        #expect(try await node.run("peers").status == 0)
        again.signal(SIGTERM)
        _ = try await again.wait()
    }

    @Test func followsKubernetesSymlinksButRejectsUnsafeOnes() async throws {
        let node = try NodeProcess()
        let secrets = node.folder.path + "/secrets"
        try FileManager.default.createDirectory(atPath: secrets + "/..1", withIntermediateDirectories: true)
        try FileManager.default.createSymbolicLink(atPath: secrets + "/..data", withDestinationPath: "..1")
        try FileManager.default.createSymbolicLink(
            atPath: secrets + "/cluster", withDestinationPath: "..data/cluster")
        try Data((String(repeating: "A", count: 42) + "E\n").utf8).write(
            to: URL(filePath: secrets + "/..1/cluster"))
        let key = try await node.run("key").output.trimmingCharacters(in: .whitespacesAndNewlines)
        let configuration = try node.folder.write(
            "[cluster]\nsecret_file = \"\(secrets)/cluster\"\n[[cluster.member]]\nkey = \"\(key)\"\n",
            to: "c.toml")
        for (mode, status) in [(0o600, Int32(0)), (0o644, 78)] {
            try FileManager.default.setAttributes(
                [.posixPermissions: mode], ofItemAtPath: secrets + "/..1/cluster")
            let checked = try await node.run("config", "check", "--config", configuration)
            #expect(checked.status == status, "\(checked)")
        }
    }

    @Test func exitsPermanentlyOnNewerStoreOrDamagedKey() async throws {
        let node = try NodeProcess()
        let (process, _) = try await node.start()
        process.signal(SIGTERM)
        _ = try await process.wait()
        let unit = try String(
            contentsOf: URL(filePath: #filePath).deletingLastPathComponent()
                .appending(path: "../../../packaging/edgenode.service"), encoding: .utf8)
        let final = try #require(
            unit.split(separator: "\n").first { $0.hasPrefix("RestartPreventExitStatus=") }
        )
        .split(separator: "=")[1].split(separator: " ").compactMap { Int32($0) }
        func restart(with text: String, in name: String) async throws -> Int32 {
            let path = node.data + "/" + name
            let before = try Data(contentsOf: URL(filePath: path))
            let mode = try FileManager.default.attributesOfItem(atPath: path)
            try Data(text.utf8).write(to: URL(filePath: path))
            let status = try await node.run("run").status
            try before.write(to: URL(filePath: path))
            try FileManager.default.setAttributes(
                [.posixPermissions: mode[.posixPermissions] ?? 0o600], ofItemAtPath: path)
            return status
        }
        #expect(try await restart(with: "edgenode store 2\n", in: "store/version") == 79)
        try FileManager.default.removeItem(atPath: node.data + "/identity.copy")
        #expect(try await restart(with: "", in: "node.key") == 65)
        #expect(final.contains(79) && final.contains(65))
        #expect(!final.contains(69), "what is in use now may be free in two seconds")
    }
}

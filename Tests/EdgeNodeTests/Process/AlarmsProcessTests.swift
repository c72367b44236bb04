import Foundation
import Support
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport

@Suite("Alarms, as an operator sees them", .serialized)
struct AlarmsProcessTests {
    /// Imports an image and damages one of its layers on disk, as a bad disk does.
    private func damageImage(seed: UInt8, _ node: NodeProcess) async throws {
        let layout = "\(node.folder.path)/\(seed)"
        // Large enough for a file of its own.
        let image = try TestImage(seed: seed, layerSize: 100_000)
        try TestImage.write(image.layout(annotations: [:]), below: layout)
        let imported = try await node.run("import", "--as", "site.test/a:\(seed)", layout)
        #expect(imported.status == 0, "\(imported.errors)")
        let digest = image.manifests[0].children[1].digest
        let path = "\(node.data)/store/blobs/sha256/\(digest.hex.prefix(2))/\(digest.hex)"
        let file = try #require(FileHandle(forUpdatingAtPath: path))
        try file.write(contentsOf: Data("damage".utf8))
        try file.close()
    }

    @Test func alarmsPersistUntilAcknowledged() async throws {
        var node = try NodeProcess()
        node.environment["EDGENODE_CONFIG"] = try node.folder.write(
            """
            sumdb = []
            [store]
            # The scrub could remove a damaged layer before `verify` finds it.
            scrub_rate = 0
            [[registry.upstream]]
            name = "site.test"
            url = "http://127.0.0.1:\(try NodeProcess.freePort())"
            [[access.token]]
            name = "ops"
            role = "operator"
            sha256 = "\(Digest(of: "edgenode_ops".utf8).hex)"
            """, to: "c.toml")
        let (process, url) = try await node.start()
        #expect(try await node.run("alarms").output == "")

        try await damageImage(seed: 1, node)
        #expect(try await node.run("verify").status == 1)
        let listed = try await node.run("alarms")
        #expect(listed.output.contains("site.test/a was corrupt"), "\(listed)")
        let anonymous = try await NodeProcess.get(url + "/api/v1/status").body
        #expect(anonymous.contains("Z alarm: ") && !anonymous.contains("site.test/a"), "\(anonymous)")
        #expect(try await node.run("alarms", "--seen").output == listed.output)
        #expect(try await node.run("alarms").output == "")

        try await damageImage(seed: 2, node)
        #expect(try await node.run("verify").status == 1)
        let next = try await node.run("alarms").output
        #expect(next.contains("was corrupt") && next != listed.output)
        let time = next.split(separator: "\n").last?.prefix { $0 != " " } ?? ""
        func clear(_ arguments: String...) async throws -> String {
            try await TestProcess.run(
                "/usr/bin/curl",
                ["-s", "-o", "/dev/null", "-w", "%{http_code}", "-X", "DELETE"] + arguments
                    + ["\(url)/api/v1/alarms?until=\(time)"]
            ).output
        }
        #expect(try await clear() == "401")
        #expect(try await node.run("alarms").output == next)
        #expect(try await clear("-H", "Authorization: Bearer edgenode_ops") == "303")
        #expect(try await node.run("alarms").output == "")
        process.signal(SIGTERM)
        #expect(try await process.wait().status == 0)
    }
}

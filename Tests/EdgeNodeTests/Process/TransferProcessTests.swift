import Foundation
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport

@Suite("Import and export commands", .serialized)
struct TransferProcessTests {
    @Test(arguments: [false, true])
    func exitStatusIsSameWithOrWithoutRunningNode(isRunning: Bool) async throws {
        var node = try NodeProcess()
        // There is never that much: the store is full from the start.
        node.environment["EDGENODE_STORE_RESERVED_FREE"] = "1000 TiB"
        let running = isRunning ? try await node.start().process : nil
        let platform = try await node.run("export", "-o", "-", "--platform", "foo", "nginx")
        #expect(platform.status == 64, "\(platform.errors)")

        let (source, _, _) = try await BundleTests.source()
        let bundle = try source.write(try await source.export(BundleTests.request), to: "a.bundle")
        let untrusted = try await node.run("import", bundle)
        #expect(untrusted.status == 77, "\(untrusted.errors)")
        #expect(untrusted.errors.hasPrefix("edgenode: the bundle is signed by "), "\(untrusted.errors)")

        let layout = node.folder.path + "/layout"
        try TestImage.write(try TestImage().layout(annotations: [:]), below: layout)
        let full = try await node.run("import", "--as", "quay.io/x/y:1", layout)
        #expect(full.status == 73, "\(full.errors)")
        guard let running else { return }
        running.signal(SIGTERM)
        _ = try await running.wait()
    }

    @Test func trustsKeyAddedAfterStartup() async throws {
        var node = try NodeProcess()
        node.environment["EDGENODE_CONFIG"] = try node.folder.write("sumdb = []\n", to: "c.toml")
        let (process, _) = try await node.start()
        let (source, _, _) = try await BundleTests.source()
        let bundle = try source.write(try await source.export(BundleTests.request), to: "a.bundle")
        #expect(try await node.run("import", bundle).status == 77)
        let settings = "sumdb = []\n[import]\ntrusted_keys = [\"\(source.key.id)\"]\n"
        _ = try node.folder.write(settings, to: "c.toml")
        let imported = try await node.run("import", bundle)
        #expect(imported.status == 0, "\(imported.errors)")
        process.signal(SIGTERM)
        _ = try await process.wait()
    }

    @Test func explainsIncompleteNameAndRejectsPipeAsSource() async throws {
        let node = try NodeProcess()
        let bare = try await node.run("export", "-o", node.folder.path + "/a", "example.com/big")
        #expect(bare.status == 64, "\(bare.errors)")
        #expect(bare.errors.contains("specify example.com/big@v..."), "\(bare.errors)")
        #expect(bare.errors.contains("oci:example.com/big"), "\(bare.errors)")
        let branch = try await node.run("export", "-o", node.folder.path + "/a", "example.com/big@main")
        #expect(branch.status == 64 && branch.errors.contains("example.com/big@v..."), "\(branch.errors)")
        for path in ["/dev/stdin", "-"] {
            let piped = try await node.run("import", path, input: "x")
            #expect(piped.status == 66 && piped.errors.contains("to a file first"), "\(piped.errors)")
        }
    }

    @Test func exportsToPipeOrSymlinkButNotDirectory() async throws {
        let node = try NodeProcess()
        let inventory = try await node.run("inventory").output
        #expect(inventory.hasPrefix("edgenode inventory"))

        let pipe = node.folder.path + "/pipe"
        #expect(mkfifo(pipe, 0o600) == 0)
        let reader = try TestProcess("/bin/cat", [pipe], environment: [:])
        #expect(try await node.run("inventory", "-o", pipe).status == 0)
        var status = stat()
        try #require(lstat(pipe, &status) == 0 && status.st_mode & S_IFMT == S_IFIFO, "it was replaced")
        #expect(try await reader.wait().output == inventory)

        _ = try node.folder.write("old", to: "file")
        let link = node.folder.path + "/link"
        try FileManager.default.createSymbolicLink(atPath: link, withDestinationPath: "file")
        #expect(try await node.run("inventory", "-o", link).status == 0)
        #expect(try FileManager.default.destinationOfSymbolicLink(atPath: link) == "file")
        #expect(try node.folder.read("file") == inventory)

        let folder = try await node.run("export", "-o", node.folder.path, "nginx")
        #expect(folder.status == 73)
        #expect(folder.errors.contains("is a directory"), "\(folder.errors)")
    }
}

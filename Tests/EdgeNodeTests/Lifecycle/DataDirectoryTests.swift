import Foundation
import NodeConfig
import NodeEnvironment
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport

@Suite("The data directory")
struct DataDirectoryTests {
    @Test func waitsForKilledNodeToReleaseDirectory() async throws {
        let node = try NodeProcess()
        let folder = DataDirectory(node.data)
        #expect(await folder.isReleased(within: .zero), "there is nobody yet")
        try FileManager.default.createDirectory(atPath: folder.store, withIntermediateDirectories: true)
        let descriptor = open(folder.store + "/lock", O_CREAT | O_RDWR | O_CLOEXEC, 0o600)
        #expect(flock(descriptor, LOCK_EX) == 0)
        #expect(await !folder.isReleased(within: .zero))
        async let later = folder.isReleased(within: .seconds(60))
        close(descriptor)
        let isReleased = await later
        #expect(isReleased)
    }

    @Test func createsDataAndAuditDirectoriesAtStartup() async throws {
        var node = try NodeProcess()
        let file = node.folder.path + "/logs/edge/audit.log"
        node.environment["EDGENODE_AUDIT_FILE"] = file
        let (process, _) = try await node.start()
        #expect(FileManager.default.fileExists(atPath: file))
        process.signal(SIGTERM)
        #expect(try await process.wait().status == 0)

        _ = try node.folder.write("", to: "file")
        node.environment["EDGENODE_AUDIT_FILE"] = node.folder.path + "/file/logs/audit.log"
        let refused = try await node.run("run")
        #expect(refused.status == 73)
        #expect(
            refused.errors.contains("set audit.file to a directory that this user can write to"),
            "\(refused.errors)"
        )
    }

    @Test(.enabled(if: geteuid() == 0, "only root may give a folder away"))
    func rootMayUseVolumeOfUnknownUser() async throws {
        let node = try NodeProcess()
        try FileManager.default.createDirectory(atPath: node.data, withIntermediateDirectories: true)
        #expect(chown(node.data, 54_321, 54_321) == 0)
        for words in [["key"], ["cluster", "init"]] {
            let result = try await TestProcess.run(NodeProcess.program, words, environment: node.environment)
            #expect(result.status == 0, "\(words): \(result.errors)")
        }
    }

    @Test func explainsDirectoryMadeReadOnlyBySystemd() {
        #expect(
            FilePermissions.reason(EROFS, writing: "/srv/x").contains("`[Service] ReadWritePaths=/srv/x`"))
        #expect(FilePermissions.reason(EACCES, writing: "/srv/x") == "Permission denied")
    }
}

import ChunkStore
import Foundation
import HostedLog
import PullThrough
import Replication
import ServerTesting
import Support
import Testing

@testable import Access
@testable import GoModule
@testable import Hosting
@testable import ModuleTestSupport
@testable import ProxyFront
@testable import ProxyTestSupport
@testable import Routing
@testable import StatusReport

@Suite("Published modules in a cluster")
struct PublishedModuleTests {
    private static let module = TestModule("corp.test/lib", filler: 1000)
    private static let paths = [module.infoPath, module.modPath, module.zipPath]

    private func identity() throws -> ModuleIdentity {
        ModuleIdentity(
            path: try ModulePath(Self.module.path), version: try ModuleVersion(Self.module.version))
    }

    private func nodes(
        _ count: Int, replicas: Int = 2, on mesh: PeerMesh = PeerMesh(), started: [TestNode] = [],
        _ body: ([TestNode]) async throws -> Void
    ) async throws {
        guard started.count < count else { return try await body(started) }
        let number = started.count + 1
        let patterns = try ModulePatterns(["corp.test"])
        let hosted = try #require(HostedModules(patterns, push: [.anyone], replicas: replicas))
        var settings = TestNode.Settings("off")
        settings.access = try AccessRules.givingAnyone(.push)
        settings.go = { ($0.hosted, $0.privateModules) = ([hosted], patterns) }
        settings.peers = { _ in mesh.reach(of: number) }
        mesh.change(number) { $0.roles = [.private, .resolver] }
        try await TestNode.runningWithHosting(settings, modules: [hosted]) { node in
            mesh.add(number, node.coordinator, hosting: node.host)
            try await nodes(count, replicas: replicas, on: mesh, started: started + [node], body)
        }
    }

    private func publish(_ zip: [UInt8] = Self.module.zip, at node: TestNode) async throws {
        let file = try ModuleZipWriter.unnamedFile(in: FileManager.default.temporaryDirectory.path)
        try #require(
            zip.withUnsafeBytes { pwrite(file.descriptor, $0.baseAddress, $0.count, 0) } == zip.count)
        let publisher = try #require(node.responder.host as? ModulePublisher)
        _ = try await publisher.publish(try identity(), FileSlice(file: file, range: 0..<Int64(zip.count)))
    }

    /// What `edgenode rm` does.
    private func remove(at node: TestNode) async throws {
        try await node.hosting.content.delete(.module("\(try identity())"), by: nil)
    }

    private func replicate(_ nodes: [TestNode]) async throws {
        for node in nodes + nodes { await node.hosting.content.replicateNow() }
    }

    private func download(at node: TestNode) async throws -> [Int] {
        var statuses: [Int] = []
        for path in Self.paths { statuses.append(await node.get(path).status) }
        try await node.waitUntilQuiet()
        return statuses
    }

    private func advance(_ nodes: [TestNode]) { for node in nodes { node.clock.advance(seconds: 1) } }

    @Test(arguments: [1, 2])
    func downloadDoesNotRestoreRemovedVersion(replicas: Int) async throws {
        try await nodes(2, replicas: replicas) { nodes in
            try await publish(at: nodes[0])
            try await replicate(nodes)
            #expect(try await download(at: nodes[1]) == [200, 200, 200])
            advance(nodes)
            try await remove(at: nodes[0])
            advance(nodes)
            #expect(try await download(at: nodes[0]) == [404, 404, 404])
            try await replicate(nodes)
            for node in nodes.prefix(replicas) { #expect(try await download(at: node) == [404, 404, 404]) }

            try await publish(at: nodes[0])
            try await replicate(nodes)
            for node in nodes { #expect(try await download(at: node) == [200, 200, 200]) }
        }
    }

    @Test(arguments: [false, true])
    func downloadedCopyKeepsPublicationTime(hadCopy: Bool) async throws {
        try await nodes(2) { nodes in
            let name = try ReferenceName(Self.module.zipName)
            try await publish(at: nodes[0])
            let published = try #require(try await nodes[0].store.reference(name)).learned
            if hadCopy {
                try await replicate(nodes)
                try await nodes[1].store.removeReference(name)
            }
            advance(nodes)
            #expect(try await download(at: nodes[1]) == [200, 200, 200])
            try await replicate(nodes)
            for node in nodes { #expect(try await node.store.reference(name)?.learned == published) }
        }
    }

    @Test func downloadOnStaleNodeDoesNotOverrideRemoval() async throws {
        let mesh = PeerMesh()
        try await nodes(3, on: mesh) { nodes in
            try await publish(at: nodes[0])
            try await replicate(nodes)
            try await nodes[1].store.removeReference(try ReferenceName(Self.module.zipName))
            advance(nodes)
            mesh.change(2) { $0.isStopped = true }
            try await remove(at: nodes[0])
            mesh.change(2) { $0.isStopped = false }
            advance(nodes)
            #expect(try await download(at: nodes[1]) == [200, 200, 200])
            try await replicate(nodes)
            for node in nodes { #expect(try await download(at: node) == [404, 404, 404]) }
        }
    }

    @Test func republishingOverridesEarlierRemovalOnAnotherNode() async throws {
        try await nodes(2) { nodes in
            try await publish(at: nodes[0])
            try await replicate(nodes)
            advance(nodes)
            try await remove(at: nodes[0])
            advance(nodes)
            try await publish(at: nodes[1])
            try await replicate(nodes)
            for node in nodes { #expect(try await download(at: node) == [200, 200, 200]) }
        }
    }

    @Test func rejectsOversizedUploadBefore100Continue() async throws {
        try await nodes(1) { nodes in
            try await withServer(nodes[0].responder) { port in
                let client = try RawClient(port: port)
                try await client.send(
                    "PUT \(Self.module.zipPath) HTTP/1.1\r\nHost: node\r\nExpect: 100-continue\r\n"
                        + "Content-Length: \((500 << 20) + 1)\r\n\r\n")
                let head = try await client.read(until: "\r\n\r\n")
                #expect(String(decoding: head, as: UTF8.self).hasPrefix("HTTP/1.1 413"))
            }
        }
    }

    @Test func rejectsForbiddenNameAfterManyHarmlessAnomalies() async throws {
        let prefix = "\(try identity())/"
        let folders = (0..<40).map { TestZip.Entry(prefix + "d\($0)/", "", .stored) }
        let files = [TestZip.Entry(prefix + "go.mod", Self.module.mod), TestZip.Entry(prefix + "../x", "x")]
        let zip = TestZip(folders + files).build().bytes
        try await nodes(1, replicas: 1) { nodes in
            let refusal = await #expect(throws: ModulePublisher.Refusal.self) {
                try await publish(zip, at: nodes[0])
            }
            #expect(refusal?.description.contains("../x") == true)
        }
    }
}

import ChunkStore
import Foundation
import HTTPFront
import NIOCore
import ProxyFront
import PullThrough
import ServerTesting
import Support
import Testing

@testable import ProxyTestSupport

/// What the disk changed while the node runs: nobody takes it for whole, and it is fetched again.
@Suite struct DamagedHitTests {
    private static let image = TestImage("rotten", layerSizes: [300_000])
    private static let layer = image.layers[0]
    private static let target = "/v2/app/blobs/\(image.layerDigest())"

    /// A node that holds an image, and its store's folder.
    private func holding(
        _ image: TestImage = Self.image, comparedFirst: Int64 = TransferPolicy().comparedFirst,
        openFiles: Int = ChunkStore.MemoryLimits().openFiles,
        _ body: (RegistryNode, FakeRegistry, _ folder: String) async throws -> Void
    ) async throws {
        let directory = TestNode.temporaryDirectory()
        defer { TestNode.remove(directory) }
        let registry = FakeRegistry()
        registry.change("docker.io/library/app") { image.add(to: &$0, tags: ["1"]) }
        let settings = try RegistryNode.Settings.with {
            $0.directory = directory
            $0.transfer.comparedFirst = comparedFirst
            $0.transfer.verificationTimeout = .zero
            $0.store = { store in store.memory.openFiles = openFiles }
        }
        try await RegistryNode.running(registry, settings) { node in
            try await node.pull("app", "1", image)
            try await body(node, registry, directory)
        }
    }

    /// Turns a bit over and restores the file's modification time.
    private func rot(_ folder: String, at offset: UInt64 = 150_000) throws {
        let hex = Self.image.layerDigest().hex
        let file = "\(folder)/blobs/sha256/\(hex.prefix(2))/\(hex)"
        var before = stat()
        guard stat(file, &before) == 0 else { throw CocoaError(.fileReadNoSuchFile) }
        try flip(file, at: offset)
        guard utimensat(AT_FDCWD, file, [before.st_atim, before.st_mtim], 0) == 0 else {
            throw CocoaError(.fileWriteUnknown)
        }
    }

    private func flip(_ file: String, at offset: UInt64) throws {
        let handle = try FileHandle(forUpdating: URL(fileURLWithPath: file))
        defer { try? handle.close() }
        try handle.seek(toOffset: offset)
        let byte = try handle.read(upToCount: 1)?.first ?? 0
        try handle.seek(toOffset: offset)
        try handle.write(contentsOf: [byte ^ 4])
    }

    private func ask(_ node: RegistryNode, from address: String, headers: Headers = [:]) async throws -> Got {
        var request = Request(target: Self.target, headers: headers)
        request.remoteAddress = try SocketAddress(ipAddress: address, port: 1)
        return await Got.reading(await node.responder.respond(to: request).response())
    }

    @Test func refetchesCorruptBlobAfterLongIdleTime() async throws {
        try await holding { node, registry, folder in
            try rot(folder)
            node.clock.advance(seconds: 3600)
            let before = registry.count("GET blob")
            #expect(await node.ask(Self.target).body == Self.layer)
            #expect(registry.count("GET blob") == before + 1)
            try await node.waitUntilQuiet()
            #expect(await node.ask(Self.target).body == Self.layer)
        }
    }

    @Test func immediateRetryGetsCorrectBytes() async throws {
        try await holding { node, _, folder in
            try rot(folder)
            _ = try await ask(node, from: "192.0.2.1")
            #expect(try await ask(node, from: "192.0.2.1").body == Self.layer)
            try await node.waitUntilQuiet()
            #expect(try await ask(node, from: "192.0.2.2").body == Self.layer)
        }
    }

    @Test func retryAfterAnotherFileGetsCorrectBytes() async throws {
        let image = TestImage("rotten", layerSizes: [300_000, 100_000])
        try await holding(image, openFiles: 1) { node, _, folder in
            try rot(folder)
            _ = try await ask(node, from: "192.0.2.1")
            _ = await node.ask("/v2/app/blobs/\(image.layerDigest(1))")
            #expect(try await ask(node, from: "192.0.2.1").body == Self.layer)
        }
    }

    /// Machines behind one address pull the same layer again and again.
    @Test func repeatedRequestsVerifyBlobOnce() async throws {
        try await holding { node, _, _ in
            var request = Request(target: Self.target)
            request.remoteAddress = try SocketAddress(ipAddress: "192.0.2.1", port: 1)
            var late = 0
            for _ in 0..<20 {
                let answer = node.responder.respond(to: request)
                if case .later = answer { late += 1 }
                #expect(await Got.reading(await answer.response()).body == Self.layer)
            }
            #expect(late == 1)
        }
    }

    @Test func withoutUpstreamADamagedBlobIsAnError() async throws {
        try await holding { node, registry, folder in
            try rot(folder)
            node.clock.advance(seconds: 3600)
            registry.goDown()
            #expect(await node.ask(Self.target).status >= 400)
        }
    }

    /// The damage is in the last bytes, which wait for the comparison.
    @Test func largeCorruptBodyResumesWithCorrectBytes() async throws {
        try await holding(comparedFirst: 100_000) { node, registry, folder in
            try rot(folder, at: 290_000)
            node.clock.advance(seconds: 3600)
            let before = registry.count("GET blob")
            let got = await node.ask(Self.target)
            #expect(got.isComplete)
            #expect(got.body == Self.layer)
            #expect(registry.count("GET blob") == before + 1)
        }
    }

    @Test func deduplicatedBlobResumesWithCorrectBytes() async throws {
        let layer = Array((0..<60_000).map { "\($0)\n" }.joined().utf8)
        let image = TestImage("folded", layerSizes: [], sharedLayers: [layer])
        try await holding(image) { node, _, folder in
            guard case .deduplicated = try await node.store.deduplicate(image.layerDigest()) else {
                throw NeverHappened()
            }
            // The last chunk: others go out before it is read.
            let pack = try #require(FileManager.default.contentsOfDirectory(atPath: "\(folder)/packs").max())
            let size = try FileManager.default.attributesOfItem(atPath: "\(folder)/packs/\(pack)")[.size]
            try flip("\(folder)/packs/\(pack)", at: try #require(size as? UInt64) - 1000)
            let got = await node.ask("/v2/app/blobs/\(image.layerDigest())")
            #expect(got.isComplete)
            #expect(got.body == layer)
        }
    }

    @Test func aLargeDamagedBodyNeverCompletes() async throws {
        try await holding(comparedFirst: 100_000) { node, _, folder in
            node.clock.advance(seconds: 3600)
            #expect(await node.ask(Self.target).body == Self.layer)
            try rot(folder)
            node.clock.advance(seconds: 3600)
            let got = await node.ask(Self.target)
            #expect(got.body == Self.layer || !got.isComplete)
            #expect(await node.ask(Self.target).body == Self.layer)
        }
    }
}

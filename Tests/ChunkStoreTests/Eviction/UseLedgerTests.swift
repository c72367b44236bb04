import Foundation
import Support
import Testing

@testable import ChunkStore
@testable import StoreTestSupport

@Suite("The use of content") struct UseLedgerTests {
    private let directory = TestDirectory()
    private let time = TestClock()

    private func open() async throws -> ChunkStore {
        try await directory.open(clock: time.clock) {
            $0.capacity = 1_000_000
            $0.highWater = 0.9
            $0.lowWater = 0.85
            $0.smallObjectLimit = 4096
        }
    }

    private func use(of digest: Digest, in store: ChunkStore) async throws -> ContentUse {
        try await store.recordPulls()
        return try #require(try await store.uses(ofBlobs: [digest])[0])
    }

    /// Stores a manifest and then three layers, as a pull does.
    private func pullImage(in store: ChunkStore) async throws -> (manifest: Digest, layers: [Digest]) {
        let contents = (1...3).map { randomBytes(90_000, seed: $0) }
        let layers = contents.map { Digest(of: $0) }
        store.setPinReach { _ in Set(layers) }
        var name = try Reference.sample("oci/r/a:1", layers[0])
        name.contentType = "application/vnd.oci.image.manifest.v1+json"
        let manifest = try await store.put(Array("manifest".utf8), references: [name])
        for (bytes, digest) in zip(contents, layers) { try await store.publish(bytes, ["oci/r/a@\(digest)"]) }
        try await store.recordPulls()
        return (manifest, layers)
    }

    @Test func theReleasedTableKeepsItsMeaning() async throws {
        var store = try await open()
        let digest = try await store.publish(randomBytes(90_000, seed: 1), ["go/m@v1.zip"])
        await store.close()
        do {
            let file = URL(filePath: #filePath).appending(path: "../../../Data/releases/0.7.0/uses/table.sql")
            let index = try SQLiteConnection(
                path: directory.path + "/index.sqlite", writable: true,
                files: DatabaseFiles(PosixFileSystem()))
            for line in try String(contentsOf: file.standardized, encoding: .utf8).split(separator: "\n") {
                try index.run(String(line.dropLast()))
            }
        }
        store = try await open()
        #expect(try await use(of: digest, in: store) == ContentUse(last: -90_000, count: 2.5))
        await store.close()
    }

    @Test func aRequestForAManifestIsAUseOfItsLayersAlsoAfterARestart() async throws {
        var store = try await open()
        let image = try await pullImage(in: store)
        time.advance(.seconds(7200))
        _ = try await store.bytes(image.manifest)
        await store.close()
        store = try await open()
        for layer in image.layers {
            let use = try await use(of: layer, in: store)
            #expect(use.last == 0 && use.count > 1.9)
        }
        await store.close()
    }

    @Test func theLayersOfAnImageLeaveTogether() async throws {
        let store = try await open()
        let image = try await pullImage(in: store)
        for seed in 10..<30 where try await store.absentBlobs(among: image.layers).isEmpty {
            time.advance(.seconds(60))
            try await store.publish(
                randomBytes(30_000 + 1000 * seed, seed: UInt64(seed)), ["go/x@v\(seed).zip"])
            await store.trim()
        }
        #expect(try await store.absentBlobs(among: image.layers).count == 3)
        await store.close()
    }

    @Test func aCopyHasTheUseOfItsOriginal() async throws {
        let store = try await open()
        let bytes = randomBytes(90_000, seed: 1)
        let old = ContentUse(last: -864_000_000, count: 3)
        try await store.merge(
            uses: [Digest(of: bytes): old], expecting: [.sample("go/m@v1.zip", Digest(of: bytes))])
        let digest = try await store.publish(bytes, ["go/m@v1.zip"])
        #expect(try await use(of: digest, in: store) == old)
        await store.close()
    }
}

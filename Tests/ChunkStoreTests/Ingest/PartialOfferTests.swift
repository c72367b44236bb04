import ChunkStore
import Foundation
import Support
import Testing

@testable import StoreTestSupport

@Suite struct PartialOfferTests {
    private let directory = TestDirectory()
    private let bytes = randomBytes(4_000_000, seed: 94)
    private let digest: Digest
    private let label: PartialOffer.Label

    init() throws {
        digest = Digest(of: bytes)
        label = PartialOffer.Label(try ReferenceName("oci/registry.test/app@\(digest)"), .public)
    }

    /// Parks two runs of bytes, and returns the reopened store.
    /// - Parameter edit: changes the file with this suffix while the store is closed.
    private func parked(
        offers: Bool = true, editing suffix: String = ".part", _ edit: (inout Data) -> Void = { _ in }
    ) async throws -> ChunkStore {
        let store = try await directory.open()
        let ingest = try await store.beginIngest(expected: digest, size: Int64(bytes.count))
        if offers { ingest.offer(as: label) }
        try await ingest.write(bytes[3_000_000..<3_500_000], at: 3_000_000)
        try await ingest.write(bytes[..<1_000_000], at: 0)
        try await ingest.write(bytes[1_000_000..<2_000_000], at: 1_000_000)
        await store.close()
        let file = URL(filePath: directory.path + "/ingest/0000000000000001" + suffix)
        var data = try Data(contentsOf: file)
        edit(&data)
        try data.write(to: file)
        return try await directory.open()
    }

    @Test func offersRunsWithGapsUntilThePartialIsResumed() async throws {
        let store = try await parked()
        #expect(store.offer(ofPartial: digest)?.ranges == [0..<2_000_000, 3_000_000..<3_500_000])
        let read = try await store.read(3_000_001..<3_400_000, ofPartial: digest, labeled: label)
        #expect(read == Array(bytes[3_000_001..<3_400_000]))
        #expect(try await store.read(1_999_999..<2_000_001, ofPartial: digest, labeled: label) == nil)
        let resumed = try #require(try await store.parkedIngest(expected: digest))
        #expect(store.offeredPartials.isEmpty)
        try await resumed.write(bytes, at: 0)
        _ = try await resumed.seal()
        _ = try await resumed.publish()
        #expect(directory.files(below: "ingest") == [])
        await store.close()
    }

    @Test func damagedBlockIsNeitherOfferedNorResumed() async throws {
        let store = try await parked { $0[300_000] ^= 1 }
        #expect(try await store.read(0..<1_000_000, ofPartial: digest, labeled: label) == nil)
        let intact: [Range<Int64>] = [0..<262_144, 524_288..<2_000_000, 3_000_000..<3_500_000]
        #expect(store.offer(ofPartial: digest)?.ranges == intact)
        let resumed = try #require(try await store.parkedIngest(expected: digest))
        try await resumed.write(bytes, at: 0)
        _ = try await resumed.seal()
        #expect(try await resumed.publish().bytes() == bytes)
        #expect(store.space.used == Int64(bytes.count))
        await store.close()
    }

    @Test func tornRecordEndsTheOffer() async throws {
        let store = try await parked(editing: ".offer") { $0.removeLast() }
        #expect(store.offer(ofPartial: digest)?.ranges == [0..<1_835_008, 3_000_000..<3_500_000])
        await store.close()
    }

    @Test func partialWithDamagedLabelResumesWithoutOffer() async throws {
        let store = try await parked(editing: ".offer") { $0[53] ^= 1 }
        #expect(store.offeredPartials.isEmpty && store.parked.count == 1)
        await store.close()
    }

    @Test func bytesWithoutChecksumsAreNeverOffered() async throws {
        let store = try await parked(offers: false)
        #expect(store.offeredPartials.isEmpty)
        let resumed = try #require(try await store.parkedIngest(expected: digest))
        resumed.offer(as: label)
        try await resumed.write(bytes[..<2_500_000], at: 0)
        await resumed.park()
        #expect(store.offer(ofPartial: digest)?.ranges == [2_000_000..<2_500_000])
        await store.close()
    }

    @Test func laterLabelAppliesToAllBytes() async throws {
        var store = try await parked()
        let hidden = PartialOffer.Label(label.name, .private)
        let resumed = try #require(try await store.parkedIngest(expected: digest))
        resumed.offer(as: hidden)
        try await resumed.write(bytes[..<2_100_000], at: 0)
        await resumed.park()
        await store.close()
        store = try await directory.open()
        #expect(store.offer(ofPartial: digest)?.label == hidden)
        #expect(try await store.read(0..<10, ofPartial: digest, labeled: label) == nil)
        await store.close()
    }
}

import Foundation
import ServerTesting
import Support
import Testing

@testable import ChunkStore
@testable import StoreTestSupport

@Suite struct ReferenceTests {
    @Test func aPrefixFindsItsNamesInOrder() async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem())
        let names = [
            "go/golang.org/x/net@v0.1.0.zip", "go/golang.org/x/net@v0.10.0.zip",
            "go/golang.org/x/net@v0.2.0.zip",
            "go/golang.org/x/netx@v1.0.0.zip", "go/golang.org/x/net", "go/golang.org/x/text@v0.1.0.zip",
            "go/\u{10FFFF}", "go/é", "go/é@v1", "oci/a_b", "oci/a%b", "oci/aXb",
        ]
        let digest = try await store.put([1], references: names.map { try .sample($0, Digest(of: [])) })
        func found(_ prefix: String) async throws -> [String] {
            try await store.references(prefix: prefix).map(\.name.text)
        }
        let sorted = names.sorted { Array($0.utf8).lexicographicallyPrecedes(Array($1.utf8)) }
        for prefix in [
            "", "go/", "go/golang.org/x/net@", "go/golang.org/x/net", "go/\u{10FFFF}", "go/é", "oci/a_", "x",
        ] {
            #expect(
                try await found(prefix) == sorted.filter { $0.utf8.starts(with: prefix.utf8) }, "\(prefix)")
        }
        #expect(try await store.references(prefix: "oci/").allSatisfy { $0.digest == digest && $0.size == 1 })
        await store.close()
    }

    @Test func aReferenceIsReplacedAndRemoved() async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem())
        let first = try await store.put([1])
        let second = try await store.put([2, 2])
        let name = try ReferenceName("oci/docker.io/library/nginx:1.27")
        try await store.setReference(.sample(name.text, first))
        var changed = try Reference.sample(name.text, second)
        changed.checked = FakeTime.date
        changed.validator = nil
        changed.contentType = nil
        changed.h1 = nil
        changed.verified = .pinnedAtFirstSight
        changed.access = .private
        try await store.setReference(changed)
        changed.size = 2
        #expect(try await store.reference(name) == changed)
        #expect(store.hotReference(name)?.0 == changed)
        #expect(try await store.removeReference(name))
        #expect(try await store.removeReference(name) == false)
        #expect(try await store.reference(name) == nil && store.hotReference(name) == nil)
        #expect(try await store.object(second) != nil)
        await store.close()
    }

    @Test func aReferenceToNothingIsRefused() async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem())
        let cached = try await store.put([1], references: [.sample("a", Digest(of: []))])
        let missing = Digest(of: [9])
        await #expect(throws: StoreError.unknownDigest(missing)) {
            try await store.setReference(.sample("a", missing))
        }
        #expect(try await store.reference(ReferenceName("a"))?.digest == cached)
        await store.close()
    }

    @Test func usesAreCountedAndWrittenTogether() async throws {
        let directory = TestDirectory()
        let time = SharedNumber(1_000_000)
        let clock = StoreClock { time.value }
        let store = try await directory.open(files: NoSyncFileSystem(), clock: clock)
        let digest = try await store.put([1], references: [.sample("a", Digest(of: []))])
        time.value = 2_000_000
        for _ in 0..<10 { #expect(store.hotObject(digest) != nil) }
        #expect(try store.hotReference(ReferenceName("a"))?.1 != nil)
        let row = try await store.blobs()[0]
        #expect(row.hits == 0 && row.used == 1_000_000)
        await store.flushTouches()
        let counted = try await store.blobs()[0]
        #expect(counted.hits == 11 && counted.used == 2_000_000)
        await store.close()
    }

    @Test func usesOfManyNamesAreWrittenInBatchesAndNoneIsLost() async throws {
        let directory = TestDirectory()
        let time = SharedNumber(1_000_000)
        let store = try await directory.open(files: NoSyncFileSystem(), clock: StoreClock { time.value })
        let count = 2 * HotCache.Accesses.batchSize + 7
        let references: [Reference] = try (0..<count).map { try .sample("n\($0)", Digest(of: [1])) }
        let digest = try await store.put([1], references: references)

        var accesses = HotCache.Accesses(blobs: [digest: HotCache.Touch()])
        for reference in references { accesses.references[reference.name] = 1 }
        #expect(accesses.batches().map(\.count) == [1024, 1024, 8])

        time.value = 2_000_000
        store.touch(digest)
        for reference in references { store.touch(reference.name) }
        await store.flushTouches()
        let used = try await store.index.readers.read {
            try $0.all("SELECT used FROM refs") { $0.integer(0) }
        }
        #expect(used.count == count && Set(used) == [2_000_000])
        #expect(try await store.blobs()[0].hits == 1)
        await store.close()
    }

    @Test func openingAFileCountsAsUseButLookupDoesNot() async throws {
        let directory = TestDirectory()
        let store = try await directory.open { ($0.memory.references, $0.memory.openFiles) = (1, 1) }
        let digest = try await store.publish(randomBytes(300_000, seed: 1), ["a"])
        for seed in 2..<5 as Range<UInt64> {
            try await store.publish(randomBytes(300_000, seed: seed), ["b\(seed)"])
        }
        for _ in 0..<3 {
            let (reference, object) = try #require(store.hotReference(ReferenceName("a")))
            #expect(reference.digest == digest && object == nil)
        }
        #expect(try await store.object(digest) != nil)
        await store.flushTouches()
        #expect(try await store.blobs().first { $0.digest == digest }?.hits == 1)
        await store.close()
    }

    @Test func aBlobIsPublicOnceOneOfItsReferencesIs() async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem())
        var reference = try Reference.sample("a", Digest(of: []))
        reference.access = .private
        let digest = try await store.put([1], references: [reference])
        #expect(try await store.blobs()[0].access == .private)
        try await store.setReference(.sample("b", digest))
        #expect(try await store.blobs()[0].access == .public)
        await store.close()
    }

    @Test func pinsAreKept() async throws {
        let directory = TestDirectory()
        var store = try await directory.open(files: NoSyncFileSystem())
        try await store.pin("go/golang.org/*")
        try await store.pin("go/golang.org/*")
        try await store.pin("oci/a")
        #expect(try await store.unpin("oci/a"))
        #expect(try await store.unpin("oci/a") == false)
        await store.close()
        store = try await directory.open(files: NoSyncFileSystem())
        #expect(try await store.pins() == ["go/golang.org/*"])
        await store.close()
    }

    /// What was committed is what the memory says, however readers and writers meet.
    @Test func memoryNeverFallsBehindTheIndex() async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem()) { $0.memory.references = 2 }
        var digests: [Digest] = []
        for value in 0..<40 { digests.append(try await store.put([UInt8(value)])) }
        let cached = digests
        let newest = SharedNumber(0)
        let name = try ReferenceName("moving")
        try await store.setReference(.sample("moving", cached[0]))
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                for value in 1..<40 {
                    try await store.setReference(.sample("moving", cached[value]))
                    newest.value = Int64(value)
                }
            }
            for reader in 0..<3 {
                group.addTask {
                    while newest.value < 39 {
                        let floor = Int(newest.value)
                        let found = try #require(try await store.reference(name))
                        #expect(try #require(cached.firstIndex(of: found.digest)) >= floor)
                        // Pushes the name out of memory, so that the next look goes to the index.
                        for other in 0..<3 {
                            _ = try await store.reference(ReferenceName("r\(reader)\(other)"))
                        }
                        try await store.setReference(.sample("r\(reader)0", cached[0]), sync: false)
                        try await store.setReference(.sample("r\(reader)1", cached[0]))
                    }
                }
            }
            try await group.waitForAll()
        }
        #expect(store.hotReference(name).map { $0.0.digest == cached[39] } != false)
        #expect(try await store.reference(name)?.digest == cached[39])
        await store.close()
    }
}

import Deflate
import Support
import Testing

@testable import ChunkStore
@testable import StoreTestSupport

@Suite("Indexing chunks")
struct IndexingTests {
    private let directory = TestDirectory()
    private let layers = TestLayer.alike(2, files: 4, size: 70_000).map { TestLayer.gzip($0) }

    private func isIndexed(_ digest: Digest, afterRoundOf store: ChunkStore) async throws -> Bool {
        await store.maintenance.round()
        return try await store.maintenance.chunkIndexer.indexingOutcome(of: digest) == .cut
    }

    @Test func aSlowLinkCountsForThirtyDaysAcrossRestarts() async throws {
        let time = TestClock()
        var store = try await directory.open(clock: time.clock) { $0.smallObjectLimit = 1024 }
        let first = try await store.publish(layers[0])
        #expect(try await !isIndexed(first, afterRoundOf: store))
        store.noteSlowLink()
        #expect(try await isIndexed(first, afterRoundOf: store))
        await store.close()

        store = try await directory.open(clock: time.clock) { $0.smallObjectLimit = 1024 }
        time.advance(.seconds(29 * 86400))
        #expect(try await store.maintenance.indexing.demand.exists())
        time.advance(.seconds(2 * 86400))
        #expect(try await !isIndexed(store.publish(layers[1]), afterRoundOf: store))
        await store.close()
    }

    @Test func aFillingStoreIndexesItsBacklog() async throws {
        let store = try await directory.open { ($0.capacity, $0.smallObjectLimit) = (4_000_000, 1024) }
        let first = try await store.publish(layers[0])
        #expect(try await !isIndexed(first, afterRoundOf: store))
        _ = try await store.publish(randomBytes(2_800_000 - layers[0].count, seed: 1))
        #expect(try await isIndexed(first, afterRoundOf: store))
        await store.close()
    }

    @Test(arguments: [0, 1024, 1100, 1600, 40_000])
    func onePassYieldsTheIDsOfTheChunks(missing: Int) throws {
        let program = TestLayer.File(name: "app", bytes: TestProgram.builds(1)[0])
        let text = TestLayer.File(name: "text", bytes: SampleBytes.make(seed: 4, count: 200_100))
        let tar = Array(TestLayer.tar([program, text]).dropLast(missing))
        let source = MemoryBlobSource(TestLayer.gzip(tar))
        let (plan, plain) = (try Chunkers.plan(source, hashes: true), try Chunkers.plan(source))
        #expect(plan.layer?.inner.isEmpty == false && plan.layer?.uncompressedLength == Int64(tar.count))
        #expect(plain.ids == nil && plain.cuts == plan.cuts)
        #expect(plan.ids == (try plain.chunkIDs(in: source)))
    }

    @Test func theBudgetAllowsABurstAndThenHalfACore() {
        let second: UInt64 = 1_000_000_000
        let budget = CPUBudget(now: second)
        #expect(budget.charge(30 * second, now: second) == 0)
        #expect(budget.charge(second, now: second) == 2 * second)
        #expect(budget.charge(31 * second, now: 1000 * second) == 2 * second)
    }

    @Test func anHourOfUrgentWorkDelaysOtherWorkByAMinute() {
        let second: UInt64 = 1_000_000_000
        let budget = CPUBudget(now: 1000 * second)
        let waits = (1000..<4600 as Range<UInt64>).map { budget.charge(second, now: $0 * second) }
        #expect((60 * second...62 * second).contains(waits.max() ?? 0))
    }

    @Test func workThatDoesNotWaitIsStillCharged() async {
        let budget = CPUBudget(cores: 0.001, burst: .zero, longestDebt: .seconds(86_400))
        let throttle = Throttle(budget: budget)
        let start = monotonicNanoseconds()
        let hour: UInt64 = 3_600_000_000_000
        _ = budget.charge(hour / 1000, now: start)
        let before = budget.charge(0, now: start)
        await throttle.hurrying { await Thread.run { for _ in 0..<10_000 { _ = throttle.spend(0) } } }
        let afterHurry = budget.charge(0, now: start)
        await Thread.run { for _ in 0..<10_000 { _ = throttle.spend(0, skipsWait: { true }) } }
        #expect(before < afterHurry && afterHurry < budget.charge(0, now: start))
    }

    @Test(arguments: [12, 24])
    func findsAnInnerStreamAtBothEndsOfABuffer(length: Int) throws {
        let header = try #require(CompressionHeader(ofFile: [0x7f, 0x45, 0x4c, 0x46, UInt8(length / 12), 1]))
        let padding = [UInt8](repeating: 0, count: length / 3 - 4)
        let fields: [[UInt8]] = [[1, 0, 0, 0], [0, 0, 1, 0], [1, 0, 0, 0]]
        let section: [UInt8] = Array(fields.joined(separator: padding)) + padding + [0x78, 0x9c]
        let decoys = [UInt8](repeating: 0x78, count: 50)
        #expect(section.withUnsafeBytes(header.firstStream) == length)
        #expect((decoys + section).withUnsafeBytes(header.firstStream) == 50 + length)
        #expect((decoys + section.dropLast()).withUnsafeBytes(header.firstStream) == nil)
        #expect(section.dropFirst().withUnsafeBytes(header.firstStream) == nil)
    }

    @Test func theWorkOfOneThrottleDelaysAnother() async {
        let budget = CPUBudget(cores: 0.01, burst: .zero)
        let (indexing, scrub) = (Throttle(budget: budget), Throttle(budget: budget, rate: 1 << 30))
        let start = monotonicNanoseconds()
        // A stopped throttle charges the work without waiting.
        indexing.stop()
        await Thread.run {
            while budget.charge(0, now: monotonicNanoseconds()) < 300_000_000 {
                _ = indexing.spend(0)
                if monotonicNanoseconds() - start > 60_000_000_000 { break }
            }
        }
        await Thread.run { _ = scrub.spend(1) }
        #expect((300_000_000..<60_000_000_000).contains(monotonicNanoseconds() - start))
    }
}

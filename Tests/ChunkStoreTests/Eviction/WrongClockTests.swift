import ChunkStore
import ServerTesting
import Support
import Synchronization
import Testing

@testable import StoreTestSupport

/// Machines without a battery start at any time of day, and get the right one later.
@Suite("Ages under a wrong clock") struct WrongClockTests {
    /// A machine's two clocks: one that is set, and one that runs.
    private final class Machine: Sendable {
        private let state = Mutex((uptime: Int64(0), ahead: Int64(0)))
        private static let day: Int64 = 86_400_000

        var clock: StoreClock {
            StoreClock(
                milliseconds: { self.state.withLock { FakeTime.milliseconds + $0.uptime + $0.ahead } },
                uptime: { self.state.withLock { $0.uptime } })
        }

        func set(ahead days: Int64) { state.withLock { $0.ahead = days * Self.day } }
        func run(minutes: Int64) { state.withLock { $0.uptime += minutes * 60_000 } }
    }

    private let directory = TestDirectory()
    private let machine = Machine()

    private func open() async throws -> ChunkStore {
        try await directory.open(clock: machine.clock) {
            $0.maxUnused = [.init(pattern: "go/*", age: .seconds(30 * 86_400))]
        }
    }

    private func put(_ name: String, in store: ChunkStore) async throws {
        try await store.put(Array(name.utf8), references: [.sample(name, Digest(of: []))])
    }

    private func names(_ store: ChunkStore) async throws -> [String] {
        try await store.references(prefix: "").map(\.name.text)
    }

    /// Lets the node run, with its upkeep four times a day.
    private func run(_ store: ChunkStore, days: Int) async {
        for _ in 0..<days * 4 {
            machine.run(minutes: 360)
            await store.keepUp()
        }
    }

    @Test(arguments: [90, 3650, -20_000])
    func startingYearsAheadExpiresNothing(days: Int64) async throws {
        var store = try await open()
        try await put("go/a@v1.mod", in: store)
        await store.close()
        machine.set(ahead: days)
        for _ in 0..<5 {
            store = try await open()
            try await store.collectGarbage()
            machine.run(minutes: 1)
            await store.keepUp()
            #expect(try await names(store) == ["go/a@v1.mod"])
            await store.close()
        }
        machine.set(ahead: 0)
        store = try await open()
        await run(store, days: 10)
        #expect(try await names(store) == ["go/a@v1.mod"])
        await run(store, days: 25)
        #expect(try await names(store) == [])
        await store.close()
    }

    @Test func clockJumpExpiresNothing() async throws {
        machine.set(ahead: -20_000)
        let store = try await open()
        try await put("go/a@v1.mod", in: store)
        await run(store, days: 1)
        machine.set(ahead: 0)
        await run(store, days: 1)
        machine.set(ahead: 400)
        await run(store, days: 1)
        try await put("go/used-ahead@v1.mod", in: store)
        machine.set(ahead: 0)
        await run(store, days: 1)
        #expect(try await names(store) == ["go/a@v1.mod", "go/used-ahead@v1.mod"])
        await run(store, days: 60)
        #expect(try await names(store) == [])
        await store.close()
    }

    @Test func agesCatchUpAtDoubleSpeedAfterDowntime() async throws {
        var store = try await open()
        try await put("go/a@v1.mod", in: store)
        await store.close()
        machine.set(ahead: 60)
        store = try await open()
        await run(store, days: 14)
        #expect(try await names(store) == ["go/a@v1.mod"])
        await run(store, days: 2)
        #expect(try await names(store) == [])
        await store.close()
    }

    /// Stores of programs that took the machine's clock at its word.
    @Test func futureTimestampsAgeFromNow() async throws {
        var store = try await open()
        try await put("go/a@v1.mod", in: store)
        try await put("go/b@v1.mod", in: store)
        try await store.publish(randomBytes(200_000, seed: 1), ["go/b@v1.zip"])
        await store.close()
        do {
            let files = try DatabaseFiles(PosixFileSystem())
            let index = try SQLiteConnection(
                path: directory.path + "/index.sqlite", writable: true, files: files)
            try index.run("DELETE FROM state WHERE key = 'time'")
            try index.run("UPDATE refs SET used = used + 31536000000 WHERE name LIKE 'go/b%'")
            try index.run("UPDATE blobs SET used = used + 31536000000 WHERE place = 0")
        }
        machine.set(ahead: 200)
        store = try await open()
        await store.keepUp()
        #expect(try await names(store).count == 3)
        machine.set(ahead: 0)
        await run(store, days: 31)
        #expect(try await names(store) == [])
        await store.close()
    }
}

import Glibc
import Logging
import Support
import Testing

@testable import ContentPolicy
@testable import NodeTestSupport

struct FirstSeenLogTests {
    let directory: TemporaryDirectory
    let past = 1_740_000_000

    init() throws { directory = try TemporaryDirectory() }

    /// Returns a record in the format of Sources/Security/state-formats.md.
    private func record(_ name: String, _ time: Int) -> [UInt8] {
        Array(Digest(of: name.utf8).bytes.prefix(16)) + withUnsafeBytes(of: time.bigEndian) { [UInt8]($0) }
    }

    private func load(_ bytes: [UInt8]) async throws -> FirstSeenLog {
        let log = FirstSeenLog(
            path: try directory.write(bytes, to: "first-seen"), logger: Logger(label: "test"))
        await log.load()
        return log
    }

    @Test func seeingANameAgainKeepsItsStoredTime() async throws {
        let log = try await load(record("a", past))
        #expect(log.time(of: "a", isSeen: true) == past)
    }

    @Test func ignoresATruncatedRecord() async throws {
        let log = try await load(record("a", past) + record("b", past).dropLast())
        #expect(log.time(of: "a", isSeen: false) == past)
        #expect(log.time(of: "b", isSeen: false) == nil)
    }

    @Test func ignoresATimeInTheFuture() async throws {
        let log = try await load(record("a", time(nil) + 2 * 86_400))
        #expect(log.time(of: "a", isSeen: false) == nil)
    }
}

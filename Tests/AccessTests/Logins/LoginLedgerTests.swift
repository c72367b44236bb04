import Access
import Foundation
import ServerTesting
import Support
import Testing

@Suite("Logins shared in a zone") struct LoginLedgerTests {
    /// A ledger with a clock that is `offset` seconds off.
    private struct Node {
        var ledger = LoginLedger()
        var offset: Int64 = 0

        mutating func accept(at time: Int64) { ledger.accept(login, now: time + offset) }
        mutating func reject(at time: Int64) {
            ledger.reject(login, now: time + offset)
            if ledger[login] == nil { ledger.rejectUnmatched(login, now: time + offset) }
        }

        @discardableResult
        mutating func hear(_ other: Node, at time: Int64) -> LoginLedger.Merge {
            ledger.merge(other.ledger.reports(after: 0, now: time + other.offset), now: time + offset)
        }

        /// Nil unless the login is accepted.
        func age(at time: Int64) -> Int64? {
            ledger[login].flatMap { $0.isAccepted ? time + offset - $0.time : nil }
        }
    }

    private static let login = key(0)
    private static let offsets: [(Int64, Int64)] = [(0, 0), (FakeTime.seconds, 0), (0, FakeTime.seconds)]

    private static func key(_ number: Int, subject: String = "registry.test/app") -> LoginLedger.Key {
        LoginLedger.Key(subject: subject, hash: Base64.encode(Digest(of: "\(number)".utf8).bytes))
    }

    @Test(arguments: offsets) func anAcceptanceHasTheSameAgeOnEveryClock(first: Int64, second: Int64) {
        var (one, two) = (Node(offset: first), Node(offset: second))
        one.accept(at: 100)
        two.hear(one, at: 150)
        #expect(two.age(at: 200) == 100)
        two.accept(at: 300)
        one.hear(two, at: 310)
        #expect(one.age(at: 400) == 100)
        #expect(!two.hear(one, at: 400).isChanged)
    }

    @Test(arguments: offsets) func aRejectionOutranksAcceptancesThatDidNotKnowIt(first: Int64, second: Int64)
    {
        var (one, two) = (Node(offset: first), Node(offset: second))
        one.accept(at: 100)
        two.hear(one, at: 100)
        for time in Int64(101)...110 { one.accept(at: time) }
        two.reject(at: 110)
        two.hear(one, at: 200)
        #expect(two.age(at: 200) == nil)
        #expect(one.hear(two, at: 200).revoked == [Self.login])
        one.accept(at: 200)
        two.hear(one, at: 200)
        #expect(two.age(at: 200) == 0)
    }

    @Test(arguments: offsets) func aRejectionCountsBeforeTheAcceptanceArrives(first: Int64, second: Int64) {
        var (one, two) = (Node(offset: first), Node(offset: second))
        one.accept(at: 100)
        two.reject(at: 200)
        #expect(two.ledger.reports(after: 0, now: 200 + second).isEmpty)
        #expect(two.hear(one, at: 300).hasOverruled)
        one.hear(two, at: 300)
        #expect(one.age(at: 300) == nil && two.age(at: 300) == nil)
    }

    @Test(arguments: offsets) func aLoginThatIsGrantedAfterARejectionWorks(first: Int64, second: Int64) {
        var (one, two) = (Node(offset: first), Node(offset: second))
        two.reject(at: 100)
        one.accept(at: 200)
        two.hear(one, at: 200)
        #expect(two.age(at: 200) == 0)
    }

    @Test func theLaterOfTwoSeparateRejectionsCounts() {
        var (one, two) = (Node(), Node())
        one.accept(at: 100)
        two.hear(one, at: 100)
        one.reject(at: 200)
        one.accept(at: 300)
        two.reject(at: 400)
        two.hear(one, at: 500)
        one.hear(two, at: 500)
        #expect(one.age(at: 500) == nil && two.age(at: 500) == nil)
    }

    @Test func aClockThatStoodStillRenewsNothing() {
        var (one, two) = (Node(), Node())
        one.accept(at: 100)
        two.hear(one, at: 100)
        two.offset = -200_000
        one.hear(two, at: 200_200)
        #expect(one.age(at: 200_200) == 200_100)
    }

    @Test func aNodeThatLostItsClockLearnsTheAgeAndKeepsItWhenTheClockIsSet() {
        var (one, two, three) = (Node(offset: FakeTime.seconds), Node(offset: FakeTime.seconds), Node())
        one.accept(at: 100)
        two.hear(one, at: 100)
        two.offset = 0
        #expect(!three.hear(two, at: 200).isChanged)
        two.hear(one, at: 200)
        #expect(two.age(at: 200) == 100)
        two.offset = FakeTime.seconds
        two.ledger.clockMoved(by: two.offset)
        #expect(two.age(at: 300) == 200)
    }

    @Test func frequentAcceptancesAreOneChange() {
        var ledger = LoginLedger()
        let changes = [0, 30, 59, 60].map { ledger.accept(Self.login, now: $0, resolution: 60) }
        #expect(changes == [true, false, false, true])
        #expect(ledger.reports(after: ledger.sequence, now: 60).isEmpty)
    }

    @Test func guessesDisplaceNoLoginAndAllTablesAreBounded() {
        var ledger = LoginLedger()
        ledger.accept(Self.login, now: 0)
        for number in 1...300 { ledger.rejectUnmatched(Self.key(number), now: Int64(number)) }
        #expect(ledger[Self.login] != nil && ledger.unmatched.count == LoginLedger.unmatchedLimit)
        let keys =
            (0..<1100).map { Self.key(0, subject: "registry.test/\($0)") } + (1...100).map { Self.key($0) }
        let reports = keys.enumerated().map {
            LoginReport($1, generation: 0, serial: 1, age: 2000 - Int64($0))
        }
        _ = ledger.merge(reports, now: 5000)
        #expect(ledger.entries.count == LoginLedger.subjectLimit)
        #expect(ledger.entries[Self.login.subject]?.count == LoginLedger.entriesPerSubject)
        #expect(throws: WireError.self) { try LoginReport.decode(LoginReport.encode(reports)) }
    }

    @Test func theFirstWireFormatIsUnderstood() throws {
        let file = URL(filePath: #filePath).appending(path: "../../../Data/releases/shared-logins/message")
        let bytes = Array(try Data(contentsOf: file.standardized))
        let reports = [
            LoginReport(
                Self.key(1, subject: "registry.corp.test/shop/till"), generation: 0, serial: 1_798_797_600,
                age: 300),
            LoginReport(Self.key(2, subject: "registry.corp.test"), generation: 3, serial: 0, age: 0),
        ]
        #expect(try LoginReport.decode(bytes) == reports)
        #expect(LoginReport.encode(reports) == bytes)
    }
}

import Gossip
import PeerExchange
import Support
import Testing

/// Which answer a node follows when clocks are wrong and machines reboot.
@Suite("Order of answers") struct NameOrderTests {
    private static let (minute, hour, year): (Int64, Int64, Int64) = (60_000, 3_600_000, 31_536_000_000)
    private static let epoch = Int64(TrustedClock.build.seconds) * 1000 + year
    /// The errors of a wall clock, down to a start in 2020 and in 1970.
    private static let errors = [0, 4 * minute, 20 * minute, 5 * year, -8 * year, -epoch]
    private static let (old, new) = (AnswerID(rawValue: 1), AnswerID(rawValue: 2))

    /// A node. All times are true milliseconds since the test began.
    private struct Node {
        var clockError: Int64 = 0
        var record: NameRecord?
        private var boot: UInt64 = 1
        private var booted: Int64 = 0

        func clock(_ time: Int64) -> ClockReading {
            ClockReading(
                boot: boot, uptime: time - booted, wall: epoch + time + clockError, running: time - booted)
        }

        mutating func sees(_ answer: AnswerID, at time: Int64) {
            record = NameRecord(upstreamSaid: answer, at: clock(time), took: 50, after: record)
        }

        mutating func reboot(at time: Int64, clockError: Int64 = 0) {
            (boot, booted, self.clockError) = (boot + 1, time, clockError)
        }

        func says(_ time: Int64, isTrusted: Bool = true, isNeighbor: Bool = true, isSecondHand: Bool = false)
            throws -> StatementRules.Statement
        {
            let stored = try NameRecord(parsing: try #require(record).encoded)
            return .init(
                stored.observation(at: clock(time)), isTrusted: isTrusted, isNeighbor: isNeighbor,
                isSecondHand: isSecondHand)
        }

        func verdict(_ statements: [StatementRules.Statement], at time: Int64) -> NameObservation? {
            StatementRules.verdict(
                statements, over: record?.observation(at: clock(time)), wall: clock(time).wall)?
                .observation
        }

        func follows(_ others: Node..., at time: Int64) throws -> AnswerID? {
            verdict(try others.map { try $0.says(time) }, at: time)?.answer ?? record?.observation.answer
        }
    }

    private static func node(error: Int64 = 0, _ seen: (answer: AnswerID, minute: Int64)...) -> Node {
        var node = Node()
        node.clockError = error
        for (answer, time) in seen { node.sees(answer, at: time * minute) }
        return node
    }

    @Test(arguments: errors, errors) func bootClocksOrderAnswersWhateverTheWallClocks(
        first: Int64, second: Int64
    )
        throws
    {
        let (early, late) = (Self.node(error: first, (Self.old, 1)), Self.node(error: second, (Self.new, 2)))
        for node in [early, late, Node()] {
            #expect(try node.follows(early, late, at: Self.hour) == Self.new)
        }
    }

    @Test(arguments: errors) func rebootedNodeFollowsNeighborThatSawTheMove(error: Int64) throws {
        var off = Self.node((Self.old, 2))
        var neighbor = Self.node((Self.old, 1), (Self.new, 3))
        off.reboot(at: Self.hour, clockError: error)
        #expect(try off.follows(neighbor, at: Self.hour) == Self.new)
        neighbor.reboot(at: Self.hour, clockError: error)
        for node in [off, neighbor, Node()] {
            #expect(try node.follows(off, neighbor, at: Self.hour) == Self.new)
        }
    }

    @Test(arguments: errors) func steadilyWrongClockNeverMovesNameBackward(error: Int64) throws {
        for sawMove in [false, true] {
            var early = Self.node(error: error, (Self.old, 2))
            var late = sawMove ? Self.node((Self.old, 1), (Self.new, 3)) : Self.node((Self.new, 3))
            early.reboot(at: Self.hour, clockError: error)
            #expect(try late.follows(early, at: Self.hour) == Self.new)
            late.reboot(at: Self.hour)
            #expect(try late.follows(early, at: Self.hour) == Self.new)
        }
    }

    @Test(arguments: errors, errors) func clocksThatRebootsResetNeverMoveNameBackward(
        first: Int64, second: Int64
    )
        throws
    {
        var (early, late) = (Self.node((Self.old, 2)), Self.node((Self.new, 3)))
        early.reboot(at: Self.hour, clockError: first)
        #expect(try late.follows(early, at: Self.hour) == Self.new)
        late.reboot(at: Self.hour, clockError: second)
        #expect(try late.follows(early, at: Self.hour) == Self.new)
    }

    @Test(arguments: [0, -8 * year]) func dateInTheFutureNeverWins(lateError: Int64) throws {
        var (early, late) = (Self.node(error: 5 * Self.year, (Self.old, 2)), Self.node((Self.new, 3)))
        early.reboot(at: Self.hour)
        late.reboot(at: Self.hour, clockError: lateError)
        #expect(try late.follows(early, at: Self.hour) == Self.new)
    }

    @Test func nodeWithoutClockDoesNotFollowClockThatIsYearsAhead() throws {
        var late = Self.node((Self.new, 3))
        late.reboot(at: Self.hour, clockError: -Self.epoch)
        #expect(try late.follows(Self.node(error: 5 * Self.year, (Self.old, 2)), at: Self.hour) == Self.new)
    }

    /// No rule can decide this case: the statements are the same, and the upstream's last answer differs.
    @Test func correctedClockLooksLikeRollback() throws {
        var fast = Self.node(error: 20 * Self.minute, (Self.old, 2))
        var rolledBack = Self.node((Self.old, 22))
        fast.reboot(at: Self.hour)
        rolledBack.reboot(at: Self.hour)
        #expect(try fast.says(Self.hour) == rolledBack.says(Self.hour))
        let between = Self.node((Self.old, 1), (Self.new, 3))
        #expect(try between.follows(rolledBack, at: Self.hour) == Self.old)
    }

    @Test(arguments: [(3, 0), (30, 0), (30, -epoch)] as [(Int64, Int64)])
    func datesOrderAnswersFromBeforeReboot(minute: Int64, error: Int64) throws {
        var (off, late) = (Self.node((Self.old, 1)), Self.node((Self.new, minute)))
        off.reboot(at: Self.hour, clockError: error)
        #expect(try off.follows(late, at: Self.hour) == Self.new)
        late.reboot(at: Self.hour)
        for node in [off, late, Node()] { #expect(try node.follows(off, late, at: Self.hour) == Self.new) }
    }

    @Test func noticeOrdersAnswersAfterPowerCut() throws {
        var (early, late) = (Self.node(error: 20 * Self.minute, (Self.old, 1)), Self.node((Self.new, 2)))
        early.record?.note(later: Self.new)
        early.reboot(at: Self.hour)
        late.reboot(at: Self.hour, clockError: -Self.epoch)
        for node in [early, late, Node()] {
            #expect(try node.follows(early, late, at: Self.hour) == Self.new)
        }
    }

    @Test func noticeToThirdNodeOrdersAnswers() throws {
        var (off, holder) = (Self.node((Self.old, 1)), Self.node((Self.old, 1)))
        let late = Self.node((Self.new, 2))
        off.reboot(at: Self.hour, clockError: -Self.epoch)
        #expect(try off.follows(holder, late, at: Self.hour) == Self.old)
        holder.record?.note(later: Self.new)
        #expect(try off.follows(holder, late, at: Self.hour) == Self.new)
    }

    @Test(arguments: [false, true]) func rollbackIsNotUndone(sawBothMoves: Bool) throws {
        var missed = Self.node((Self.old, 1), (Self.new, 2))
        var back =
            sawBothMoves ? Self.node((Self.old, 1), (Self.new, 2), (Self.old, 3)) : Self.node((Self.old, 3))
        for node in [missed, back] { #expect(try node.follows(missed, back, at: Self.hour) == Self.old) }
        missed.reboot(at: Self.hour)
        back.reboot(at: Self.hour)
        for node in [missed, back, Node()] {
            #expect(try node.follows(missed, back, at: Self.hour) == Self.old)
        }
    }

    @Test func laterConfirmationOfOwnAnswerOutranksAnswerInBetween() throws {
        let (own, between, last) = (
            Self.node((Self.old, 1)), Self.node((Self.new, 2)), Self.node((Self.old, 3))
        )
        #expect(try own.follows(between, last, at: Self.hour) == Self.old)
        #expect(try own.follows(last, between, at: Self.hour) == Self.old)
    }

    @Test func copyKeepsAgeOfOriginalObservation() throws {
        var copy = Node()
        let original = try #require(
            copy.verdict([try Self.node((Self.old, 1)).says(Self.hour)], at: Self.hour))
        copy.record = NameRecord(original, at: copy.clock(Self.hour), delay: 10)
        let late = Self.node((Self.new, 2))
        for node in [copy, late] { #expect(try node.follows(copy, late, at: 2 * Self.hour) == Self.new) }
    }

    @Test func secondHandStatementCountsOnlyFromTrustedNeighbor() throws {
        let node = Self.node((Self.old, 1))
        func isFollowed(_ statements: StatementRules.Statement...) -> Bool {
            Node().verdict(statements, at: Self.hour) != nil
        }
        let witness = try node.says(Self.hour, isTrusted: false)
        #expect(isFollowed(try node.says(Self.hour, isSecondHand: true)))
        #expect(!isFollowed(try node.says(Self.hour, isNeighbor: false, isSecondHand: true)))
        #expect(!isFollowed(witness, try node.says(Self.hour, isTrusted: false, isSecondHand: true)))
        #expect(isFollowed(witness, witness))
    }

    @Test func oneMemberOfQuorumCannotForgeItsOrder() throws {
        let (own, outdated) = (Self.node((Self.new, 2)), Self.node((Self.old, 1)))
        let forged = Self.node((Self.new, 3), (Self.old, 4))
        let statements = try [outdated, forged].map { try $0.says(Self.hour, isTrusted: false) }
        #expect(own.verdict(statements, at: Self.hour) == nil)
    }
}

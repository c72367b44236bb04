import Gossip
import PeerExchange
import Support
import Testing

@Suite("Imports among statements") struct ImportRulesTests {
    private static let wall = Int64(TrustedClock.build.seconds) * 1000 + 1_000_000_000

    /// An answer of so many seconds ago. The answer 0 is "not found".
    private static func fetched(_ answer: UInt64, ago: Int64) -> NameObservation {
        NameObservation(AnswerID(rawValue: answer), checked: wall - ago * 1000, took: 0)
    }

    private static func imported(_ answer: UInt64, ago: Int64) -> NameObservation {
        var observation = fetched(answer, ago: ago)
        observation.isImported = true
        return observation
    }

    @Test(
        arguments: [
            ([imported(1, ago: 50)], nil, 1),
            ([fetched(1, ago: 50)], nil, nil),
            ([imported(1, ago: 50), fetched(0, ago: 1)], fetched(0, ago: 1), 1),
            ([imported(1, ago: 50), imported(2, ago: 40)], nil, 2),
            ([imported(1, ago: 50)], imported(2, ago: 40), nil),
            ([imported(1, ago: 50)], fetched(2, ago: 60), 1),
            ([imported(1, ago: 50), fetched(2, ago: 40)], nil, nil),
            ([imported(1, ago: 50)], imported(2, ago: -86_400), 1),
        ] as [([NameObservation], NameObservation?, UInt64?)])
    func theLatestImportOutranksOlderContentAndEveryNotFound(
        stated: [NameObservation], own: NameObservation?, answer: UInt64?
    ) {
        let statements = stated.map {
            StatementRules.Statement($0, isTrusted: true, isNeighbor: true, isSecondHand: false)
        }
        #expect(
            StatementRules.imported(statements, over: own, wall: Self.wall)?.observation.answer.rawValue
                == answer)
    }

    @Test(arguments: [
        (true, true, true, true), (true, false, false, true), (true, false, true, false),
        (false, true, false, false),
    ])
    func anImportNeedsTheUsualTrust(isTrusted: Bool, isNeighbor: Bool, isSecondHand: Bool, counts: Bool) {
        let statement = StatementRules.Statement(
            Self.imported(1, ago: 1), isTrusted: isTrusted, isNeighbor: isNeighbor, isSecondHand: isSecondHand
        )
        #expect((StatementRules.imported([statement], over: nil, wall: Self.wall) != nil) == counts)
    }
}

import HTTPFront
import NIOCore
import Testing

@Suite("Deadlines")
struct DeadlinesTests {
    static let timeout: ClientTimeouts = {
        var timeouts = HTTPServerTimeouts()
        (timeouts.idle, timeouts.head, timeouts.body) = (.seconds(70), .seconds(20), .seconds(60))
        (timeouts.writeStall, timeouts.linger) = (.seconds(50), .seconds(2))
        return ClientTimeouts(timeouts)
    }()

    static func at(_ seconds: Int64) -> NIODeadline { .uptimeNanoseconds(0) + .seconds(seconds) }

    @Test(
        arguments: [
            (.request, 70), (.head, 20), (.body, 60), (.progress, 50), (.end, 2),
        ] as [(Deadlines.Awaited, Int64)])
    func deadlinesExpireOnlyWhenDue(_ awaited: Deadlines.Awaited, _ seconds: Int64) {
        var deadlines = Deadlines()
        deadlines.expect(awaited, from: Self.at(100), Self.timeout)
        #expect(deadlines.missed(at: Self.at(100 + seconds - 1)) == nil)
        #expect(deadlines.missed(at: Self.at(100 + seconds)) == awaited)
        deadlines.disarm()
        #expect(deadlines.missed(at: Self.at(1000)) == nil)
    }

    @Test func completedRequestClearsOnlyItsOwnDeadlines() {
        for (awaited, left) in [(.head, nil), (.body, nil), (.progress, .progress)]
            as [(Deadlines.Awaited, Deadlines.Awaited?)]
        {
            var deadlines = Deadlines()
            deadlines.expect(awaited, from: Self.at(0), Self.timeout)
            deadlines.requestReceived()
            #expect(deadlines.awaited == left)
        }
    }

    @Test func skipsABodyThatHasWrittenNothingSinceItsOutputWasEmpty() {
        var deadlines = Deadlines()
        #expect(!deadlines.needsLook(handedOver: nil))
        deadlines.bodyBegins()
        #expect(deadlines.needsLook(handedOver: 0))
        deadlines.look(waiting: 0, handedOver: 1, at: Self.at(0), Self.timeout)
        #expect(!deadlines.needsLook(handedOver: 1))
        #expect(deadlines.needsLook(handedOver: 2))
        deadlines.look(waiting: 1, handedOver: 2, at: Self.at(1), Self.timeout)
        #expect(deadlines.needsLook(handedOver: 2))
    }

    /// What is looked at, by the second: what waits for the client, what of the body was handed over (nil = there is none),
    /// and whether the client is given up.
    typealias Look = (second: Int64, waiting: Int, handedOver: Int64?, isMissed: Bool)

    @Test(
        arguments: [
            // Nothing moves.
            [(0, 9, 9, false), (49, 9, 9, false), (50, 9, 9, true)],
            // A byte is enough.
            [(0, 9, 9, false), (49, 8, 9, false), (98, 8, 9, false), (99, 8, 9, true)],
            // More was written, as much was taken.
            [(0, 9, 9, false), (49, 9, 10, false), (98, 9, 10, false), (99, 9, 10, true)],
            // The body is slow, not the client.
            [
                (0, 0, 9, false), (500, 0, 9, false), (501, 9, 18, false), (550, 9, 18, false),
                (551, 9, 18, true),
            ],
            // Answers without a body on its way.
            [(0, 9, nil, false), (49, 9, nil, false), (50, 9, nil, true)],
        ] as [[Look]])
    func timesOutOnlyStalledClients(_ looks: [Look]) {
        var deadlines = Deadlines()
        for look in looks {
            let now = Self.at(look.second)
            deadlines.look(waiting: look.waiting, handedOver: look.handedOver, at: now, Self.timeout)
            #expect((deadlines.missed(at: now) == .progress) == look.isMissed, "at \(look.second) s")
        }
    }
}

import Testing

@testable import ProxyFront

struct BypassLedgerTests {
    enum Event: Sendable {
        /// Three requests for a layer fail.
        case localFailures, remoteFailures, refusals
        /// The registry serves three requests through docker's proxy.
        case fallbacks
        /// Root asks for the suspects, and has the node probe them.
        case examination(UpstreamReach.State)
        case probe(failure: String?, advice: String? = nil)
        case manifestFetch, layerFetch
        case minutes(Int)
    }

    private static let source = "a.test"
    private static let passed: [Event] = [.localFailures, .examination(.reached), .minutes(1)]
    private static let failed: [Event] = [.localFailures, .examination(.unreachable), .minutes(1)]
    private static let untold: [Event] = [.localFailures, .examination(.unknown), .minutes(1)]
    private static let twice = passed + passed
    private static let tunneled: [Event] = [.remoteFailures, .fallbacks, .probe(failure: nil)]

    /// The events, and the cause of the problem after them.
    static let cases: [([Event], String?)] = [
        (passed, nil),
        (twice, "failure 2"),
        (passed + [.manifestFetch] + passed, "failure 2"),
        (passed + [.layerFetch] + passed, nil),
        (passed + [.examination(.reached)], nil),
        (passed + failed, nil),
        (passed + failed + passed, nil),
        (untold + untold, nil),
        (passed + [.remoteFailures, .examination(.reached)], nil),
        (twice + [.layerFetch], nil),
        (twice + [.minutes(60)], nil),
        (twice + [.minutes(40), .localFailures, .minutes(40)], "failure 2"),
        ([.refusals], "failure 1"),
        (tunneled, nil),
        (tunneled + tunneled, "failure 2"),
        ([.remoteFailures, .fallbacks, .probe(failure: "down")], "down"),
        ([.localFailures, .probe(failure: "down")], nil),
        ([.probe(failure: "down", advice: "set a proxy"), .minutes(120)], "down"),
        ([.probe(failure: "down", advice: "set a proxy"), .probe(failure: nil)], nil),
    ]

    @Test(arguments: cases) func eventsLeadToTheProblem(events: [Event], cause: String?) {
        let source = Self.source
        let layer = BypassLedger.Pull(source: source, target: "layer", isBlob: true)
        var ledger = BypassLedger()
        var now = ContinuousClock.now
        var failures = 0
        func fail(isRefusal: Bool = false, isLocal: Bool = false) {
            failures += 1
            for _ in 1...3 {
                ledger.noteFailure(
                    of: layer, cause: "failure \(failures)", isRefusal: isRefusal, isLocal: isLocal, at: now)
            }
        }
        for event in events {
            switch event {
            case .localFailures: fail(isLocal: true)
            case .remoteFailures: fail()
            case .refusals: fail(isRefusal: true)
            case .fallbacks: for _ in 1...3 { ledger.noteFallback(for: source, at: now) }
            case .examination(let state):
                _ = ledger.takeSuspects(at: now)
                ledger.noteProbe(of: source, failure: state == .unreachable ? "down" : nil, at: now)
                ledger.noteExamination(of: source, isReached: state == .reached)
            case .probe(let failure, let advice):
                ledger.noteProbe(of: source, failure: failure, advice: advice, at: now)
            case .manifestFetch: ledger.noteFetch(of: .init(source: source, target: "tag", isBlob: false))
            case .layerFetch: ledger.noteFetch(of: layer)
            case .minutes(let count):
                now += .seconds(60 * count)
                _ = ledger.dueProbes(at: now)
            }
        }
        #expect(ledger.findings[source]?.cause == cause)
    }
}

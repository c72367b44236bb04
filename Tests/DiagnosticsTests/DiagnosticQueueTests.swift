import FleetModel
import Gossip
import Testing

@testable import FleetHeadOffice

@Suite struct DiagnosticQueueTests {
    private let keys: Keys
    private let now = ContinuousClock.now

    init() throws { keys = try Keys() }

    @Test func onlyTheAskedNodeCompletesARequest() throws {
        var queue = DiagnosticQueue()
        let request = try keys.request()
        _ = queue.add(request, now: now)
        let taken = [("other", "c"), ("shop", "a"), ("shop", "b")].map {
            queue.take(ofSite: $0, by: $1, now: now)
        }
        #expect(taken == [[], [request.bytes], [request.bytes]])
        #expect(queue.request(request.id, ofSite: "other") == nil)
        let forged = try DiagnosticAnswer(lines: []).signed(for: request, key: keys.neighbor)
        let real = try DiagnosticAnswer(lines: []).signed(for: request, key: keys.node)
        let steps: [([UInt8], String, Bool, DiagnosticQueue.Stage)] = [
            (forged, "a", false, .taken), ([], "a", true, .taken), ([], "b", true, .dropped),
            (real, "a", true, .answered), ([], "a", true, .answered),
        ]
        for (upload, sender, isAccepted, stage) in steps {
            let result = queue.record(upload, for: request.id, from: sender)
            #expect(result == isAccepted && queue.progress(of: request.id)?.stage == stage)
        }
        let rest = queue.take(ofSite: "shop", by: "a", now: now)
        #expect(rest.isEmpty)
    }

    @Test func aClientNodeGetsOnlyItsOwnRequests() throws {
        var queue = DiagnosticQueue()
        let request = try keys.request()
        _ = queue.add(request, now: now)
        let taken = [keys.neighbor.id, keys.node.id].map { queue.take(ofNode: $0, now: now) }
        #expect(taken == [[], [request.bytes]])
        #expect(queue.request(request.id, ofNode: keys.neighbor.id) == nil)
        #expect(queue.request(request.id, ofNode: keys.node.id) == request)
    }

    @Test func requestsAreLimitedAndExpire() throws {
        var queue = DiagnosticQueue()
        let added = try (0..<5).map { queue.add(try keys.request(id: $0), now: now) }
        let later = queue.add(try keys.request(id: 9), now: now + .seconds(300))
        #expect(added == [true, true, true, true, false] && later)
    }

    @Test func nodesThatCannotAnswerAreNamed() {
        let old = NodeReport(name: "n", site: SiteIdentity(name: "shop", labels: []), interval: .seconds(30))
        var direct = old
        direct.sections = ReportSections()
        var indirect = direct
        indirect.isIndirect = true
        func states(_ reports: [NodeReport?], isJoined: Bool = true) -> [SiteDiagnosis.State?] {
            let site = reports.map { DiagnosticTarget(name: "n", key: "k", isJoined: isJoined, report: $0) }
            return site.map { $0.obstacle(among: site)?.state }
        }
        #expect(states([direct, indirect, old, nil]) == [nil, nil, .unsupported, .offline])
        #expect(states([indirect, old, nil]) == [.indirect, .unsupported, .offline])
        #expect(states([direct], isJoined: false) == [.adopted])
    }
}

import FleetModel
import Gossip

private let key = try? NodeKey(seedBytes: Array(repeating: 7, count: 32))

/// One execution, as libFuzzer calls it. The input is signed first, so that it reaches the parsers behind the check.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let key else { preconditionFailure("no key") }
    let input = Array(UnsafeBufferPointer(start: start, count: count))
    checkInventory(input, key: key)
    checkReceipt(input, key: key)
    if let reply = try? SyncReply(parsing: input) {
        precondition((try? SyncReply(parsing: reply.encoded)) == reply)
    }
    checkPoll(input)
    checkSealedRequest(input, key: key)
    var sections = ReportSections()
    sections[ReportSections.Tag(1)] = input
    _ = SettingsReport(in: sections)
    checkFailedPulls(input)
    checkDiagnostics(input, key: key)
    checkProblems(input, key: key)
    checkClientLink(input, key: key)
    checkClientNodeLists(input, key: key)
    checkNeighborState(input)
    checkReleaseLedger(input)
    var delivery = Rollout.Delivery()
    delivery.targets = [SiteSelector(rawValue: "*")]
    var rollout = Rollout("till", after: nil, Rollout.Content(), delivery, now: 1)
    let list = Array("edgenode-rollout-v1\n".utf8) + key.id.bytes + input
    if let parsed = try? SignedRollout(parsing: list + key.sign(list)) {
        rollout = parsed.rollout
        _ = Rollout(rollout.name, after: rollout, rollout.content, rollout.delivery, now: 1)
    }
    var table = FleetTable()
    let body = [1] + key.id.bytes + input
    if let report = try? SignedReport(parsing: body + key.sign(Array("edgenode-report-v1\n".utf8) + body)) {
        precondition(table.record(report, now: 0) == .recorded && table.record(report, now: 0) == .replayed)
        precondition((try? FleetTable(parsing: table.encoded))?.rows.count == 1)
        precondition(table.reportCount == 1)
        _ = try? table.merge(presence: key.id.bytes + input, now: 1 << 40)
        var candidates = CandidateList()
        candidates.record(report, from: nil, now: 0)
        precondition(candidates.entries(now: 1).map { $0.status(now: 1).key } == ["\(key.id)"])
        _ = SyncReply(to: report.report, sequence: 0, rollouts: [rollout]).encoded
    }
    for site in table.status(of: [rollout], expecting: [], now: 1).sites {
        _ = (site.usage?.savedBytes, site.problems, site.rollouts.mapValues(\.label))
    }
    return 0
}

/// Reads the input as a list of problems and of alarms, and as the sentence of an older node.
private func checkProblems(_ input: [UInt8], key: NodeKey) {
    for tags in [[3, 6], []] as [[UInt8]] {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop"), interval: .seconds(30))
        report.health.problem = String(decoding: input.prefix(400), as: UTF8.self)
        report.sections = ReportSections()
        for tag in tags { report.sections?[ReportSections.Tag(tag)] = input }
        guard let received = try? SignedReport(parsing: SignedReport(report, key: key).bytes) else {
            preconditionFailure("a list of problems has invalidated its report")
        }
        var table = FleetTable()
        _ = table.record(received, now: 0)
        let sites = table.status(of: [], expecting: [], now: 1).sites
        precondition(sites.allSatisfy { $0.errorCount == 0 || $0.state == .problem })
        for group in ProblemGroup.problems(at: sites) {
            precondition(group.text.utf8.allSatisfy { $0 >= 0x20 })
        }
    }
}

private func checkFailedPulls(_ input: [UInt8]) {
    let text = String(decoding: input, as: UTF8.self)
    let limit = Int(input.first ?? 0)
    precondition(text.shortened(toBytes: limit).utf8.count <= limit)
    var sections = ReportSections()
    sections[ReportSections.Tag(7)] = input
    var pulls: [FailedPull]? = Array(repeating: FailedPull(name: "app:1", reason: "", clients: 1), count: 3)
    sections.takeCauses(for: &pulls)
    for pull in pulls ?? [] {
        let summary = pull.worded(for: .init(site: "shop-a", node: "a")).summary
        precondition(summary == summary.printableASCII)
    }
}

private func checkPoll(_ input: [UInt8]) {
    _ = try? PollResult(parsing: input)
    let text = String(decoding: input, as: UTF8.self)
    for name in ["w", "t", "for"] {
        let fields = ["w": "AAECAwQFBgcICQoL"].merging([name: text]) { $1 }
        if let poll = try? PollRequest(field: { fields[$0] }) { _ = (poll.query, poll.timing?.duration) }
    }
}

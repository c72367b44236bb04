import FleetModel
import FoundationEssentials
import NodeEnvironment
import NodeLogging
import NodeRuntime
import Problems
import Support

extension NodeDiagnostics {
    /// Answers the head office, without secrets.
    func answer(_ query: DiagnosticQuery) async -> DiagnosticAnswer {
        guard let source = connected, let active = source.active() else {
            return DiagnosticAnswer(failure: "the node is stopping")
        }
        var answer = DiagnosticAnswer()
        switch query.verb {
        case .logs: answer.lines = Self.select(source.log.lines, for: query, now: Date())
        case .alarms:
            if let time = query.seenUntil { source.problems.acknowledge(until: time) }
            answer.lines = source.problems.latest.alarms.map {
                LogLine(time: Timestamp.text($0.time), level: .error, message: "\($0.problem)")
            }
        case .doctor:
            do { answer.findings = try await doctor(offline: query.offline == true)?.findings } catch {
                answer.failure = "the checks failed: \(error)"
            }
        }
        var secrets = active.secrets.values(for: active.configuration)
        if let adminToken { secrets.append(adminToken) }
        return answer.mapTexts(SecretRedactor(secrets: secrets).redact)
    }

    private static func select(_ lines: [String], for query: DiagnosticQuery, now: Date) -> [LogLine] {
        let start = query.sinceSeconds.map {
            Timestamp.text(max(now - Double($0), Date(timeIntervalSince1970: 0)))
        }
        let selected = lines.compactMap { LogLine(parsing: $0) }.filter {
            $0.level.reaches(query.level ?? .debug) && $0.time >= start ?? ""
        }
        return selected.suffix(query.lines ?? DiagnosticQuery.defaultLines)
    }
}

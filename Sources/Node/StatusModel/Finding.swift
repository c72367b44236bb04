import Problems
import Support

/// The result of one `edgenode doctor` check.
package struct Finding: Codable, Equatable, Sendable {
    package enum Verdict: String, Codable, Sendable {
        case good = "ok"
        /// The node works, but an operator should know.
        case warning
        /// Something does not work.
        case bad = "PROBLEM"
    }

    package var verdict: Verdict
    /// The subject of the check, in a word or two.
    package var subject: String
    package var text: String
    /// The suggested fix, or nil if no action is needed.
    package var remedy: String?
    /// The code of the problem that the finding reports, if the catalog has one.
    package var code: String?
    /// The problem that a running node raises if the finding lasts.
    package var raisedProblem: Problem?

    private enum CodingKeys: String, CodingKey {
        case verdict, subject, text, remedy, code
    }

    package static func good(_ subject: String, _ text: String) -> Finding {
        Finding(verdict: .good, subject: subject, text: text)
    }

    package static func warning(_ subject: String, _ text: String, _ remedy: String? = nil) -> Finding {
        Finding(verdict: .warning, subject: subject, text: text, remedy: remedy)
    }

    package static func bad(_ subject: String, _ text: String, _ remedy: String? = nil) -> Finding {
        Finding(verdict: .bad, subject: subject, text: text, remedy: remedy)
    }

    /// Marks a check's finding as its own account of a problem, which the doctor then does not repeat.
    package func reporting(_ code: ProblemCode) -> Finding {
        var finding = self
        finding.code = code.name
        return finding
    }

    /// Returns a failed check in the words of the problem that it raises.
    package static func bad(_ subject: String, raising problem: Problem) -> Finding {
        bad(subject, problem.text, problem.remedy).raising(problem)
    }

    /// Makes the finding a source of a problem. Its text may have figures that change, whereas the problem must not.
    package func raising(_ problem: Problem) -> Finding {
        var finding = self
        finding.code = problem.code
        finding.raisedProblem = problem
        return finding
    }

    /// Formats findings as human-readable lines.
    package static func lines(_ findings: [Finding]) -> [String] {
        let width = findings.map(\.subject.count).max() ?? 0
        return findings.flatMap { finding in
            let verdict = finding.verdict.rawValue.padded(to: 7)
            let subject = finding.subject.padded(to: width)
            let line = "\(verdict)  \(subject)  \(finding.text)"
            guard let remedy = finding.remedy else { return [line] }
            return [line, String(repeating: " ", count: 11 + width) + "-> \(remedy)"]
        }
    }
}

extension Finding {
    package init(_ subject: String, _ problem: Problem) {
        self.init(
            verdict: problem.severity == .warning ? .warning : .bad, subject: subject, text: problem.text,
            remedy: problem.remedy, code: problem.code)
    }
}

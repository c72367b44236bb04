import FleetProblems
import Glibc
import Problems
import Support

extension NodeReport.Health {
    /// Sets the fields that describe the node's problems.
    /// - Parameter lastAlarm: the text of the last alarm, which starts with its timestamp.
    package mutating func setProblems(_ problems: [Problem], alarms: [Problem], lastAlarm: String?) {
        // The entries of the rollouts have their failures.
        let reported = problems.filter { !$0.has(.rolloutFailed) }.mostSevereFirst
        activeProblems = reported
        alarmDetails = alarms
        self.alarms = alarms.count
        problem = Self.mostImportant(of: reported)?.description ?? lastAlarm
    }

    /// Among errors of equal severity the newest wins, so that one that lasts for weeks hides no other. An outdated
    /// script comes last, because it is new after every upgrade and lasts until every client has been visited.
    private static func mostImportant(of problems: [Problem]) -> Problem? {
        func rank(_ problem: Problem) -> (Problem.Severity, Int64) {
            (problem.severity, problem.has(.clientScriptOutdated) ? .min : problem.since ?? 0)
        }
        return problems.errors.max { rank($0) < rank($1) }
    }

    /// Returns the health with a code for every problem, in the words of this release.
    /// - Parameter node: the node, if the head office can apply remedies to it.
    func worded(for node: Problem.SiteNode?) -> Self {
        var health = classifyingSentence
        health.activeProblems = health.activeProblems?.map { $0.wordedAsClaim(of: node) }
        health.alarmDetails = health.alarmDetails?.map { $0.wordedAsClaim(of: node) }
        health.failedPulls = health.failedPulls?.map { $0.worded(for: node) }
        return health
    }

    /// Gives a code to the single sentence that release 0.5.0 and earlier report. Only here is a report's text inspected.
    var classifyingSentence: Self {
        guard activeProblems == nil, let problem else { return self }
        var health = self
        let sentence = TerminalText.line(problem)
        guard let (time, message) = Self.splitTimestamp(from: sentence) else {
            health.activeProblems = [Problem(.unclassified, ["reason": sentence])]
            return health
        }
        var alarm = Problem(.olderNodeAlarm, ["reason": message])
        alarm.since = time
        health.activeProblems = []
        health.alarmDetails = [alarm]
        return health
    }

    /// Returns nil unless the text starts as an alarm does.
    private static func splitTimestamp(from text: String) -> (seconds: Int64, rest: String)? {
        let form = "0000-00-00T00:00:00.000Z ".utf8
        let start = text.utf8.prefix(form.count)
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        guard start.map({ digits.contains($0) ? digits.lowerBound : $0 }).elementsEqual(form) else {
            return nil
        }
        let numbers = start.split { !digits.contains($0) }.map {
            Int32(String(decoding: $0, as: UTF8.self)) ?? 0
        }
        var time = tm()
        time.tm_year = numbers[0] - 1900
        time.tm_mon = numbers[1] - 1
        time.tm_mday = numbers[2]
        time.tm_hour = numbers[3]
        time.tm_min = numbers[4]
        time.tm_sec = numbers[5]
        return (Int64(timegm(&time)), String(decoding: text.utf8.dropFirst(form.count), as: UTF8.self))
    }

    /// Returns the health without text that can name content.
    func hidingMessages(behind placeholder: String) -> Self {
        var view = self
        view.problem = problem.map { _ in placeholder }
        view.activeProblems = activeProblems?.map { $0.hidingClaim(behind: placeholder) }
        view.alarmDetails = alarmDetails?.map { $0.hidingClaim(behind: placeholder) }
        view.failedPulls = failedPulls?.map { $0.hiding(behind: placeholder) }
        return view
    }
}

/// A problem that another machine has reported.
extension Problem {
    /// - Parameter node: the node, if the head office can apply remedies to it.
    func wordedAsClaim(of node: SiteNode?) -> Problem {
        guard FleetProblems.isHeadOfficeCode(of: self) else { return worded(for: node) }
        return withoutFacts(remedy: "run edgenode doctor for that node")
    }

    /// A site chooses its facts, so even those of a public code may be anything. Only the counts stay.
    func hidingClaim(behind placeholder: String) -> Problem {
        has(.problemsOmitted) || has(.alarmsOmitted) ? self : withoutFacts(remedy: placeholder)
    }
}

import FleetModel

/// Decides which reports to one uplink list the names in use, whose images the head office keeps.
struct NamesInUseSchedule: Sendable {
    /// In intervals, the longest time between two reports with the names.
    private static let longestPause = 1200

    private var reported: Set<String>?
    private var lastSent: ContinuousClock.Instant?
    /// The number of reports since the uplink may have needed the names.
    private var reports = 0

    /// Notes that the uplink may have lost the names.
    mutating func reset() { reports = 0 }

    /// - Parameter session: the session from the last reply.
    func request(in session: PollSession?, lacksProfileHash: Bool, _ step: LinkStep) -> ReportRequest {
        // The names are repeated at first if the uplink may be a relay, which passes on only the latest report.
        let repetitions = session?.isRenewable == true ? 1 : 6
        let isOverdue = lastSent.map { step.now - $0 > step.view.interval * Self.longestPause } ?? true
        return ReportRequest(
            lacksProfileHash: lacksProfileHash,
            repeatsNames: reports < repetitions || reports.isMultiple(of: 10) || isOverdue,
            reportedNames: reported)
    }

    /// Records an accepted report.
    /// - Returns: whether the uplink needs another one at once.
    mutating func record(
        _ exchange: ReportExchange, for request: ReportRequest, hadSession: Bool,
        at now: ContinuousClock.Instant
    ) -> Bool {
        let hasNames = request.includes(namesInUse: exchange.namesInUse)
        if exchange.namesInUse != reported { reset() }
        reported = exchange.namesInUse
        if hasNames { lastSent = now }
        reports += 1

        let hasSession = exchange.reply.session != nil
        // A parent that has failed to protect the names gives no session.
        let hasFailedToProtect = hadSession && !hasSession
        // A parent that gives the first session may have released them.
        let mayHaveReleased = !hadSession && hasSession && !hasNames
        if hasFailedToProtect || mayHaveReleased { reset() }
        return mayHaveReleased
    }
}

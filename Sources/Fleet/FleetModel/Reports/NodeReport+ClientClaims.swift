// Any device at a site can cause some of what a node reports. The head office neither acts on that nor repeats a command
// from such text. Release 0.5.0 reports only sentences, so this file has to inspect them.

extension FailedPull {
    /// The length in bytes at which release 0.5.0 cuts a reason.
    private static let earlierReasonLimit = 160

    /// A failure that release 0.5.0 has reported or stored, without a remedy that is cut off or would widen the scope.
    var withoutAdvice: FailedPull {
        var pull = self
        if reason.contains("outside the scope") || reason.contains("edgenode site set") {
            pull.reason = "it is outside the site's scope"
        } else if reason.utf8.count == Self.earlierReasonLimit {
            pull.reason = reason.withoutLastClause
        }
        return pull
    }
}

extension RolloutProgress {
    /// The failures that release 0.5.0 reports for an active revision only because some device has contacted the node,
    /// each with the note that replaces it.
    private static let failuresByClients = [
        (
            "installed, but the access rules let no known client",
            "the devices that the node has seen may not pull it"
        ),
        (
            "installed, but clients reject the node's certificate at its address",
            "the node's certificate does not cover its address"
        ),
    ]

    /// Returns the progress as it would be if no device had contacted the node.
    /// - Parameter isCandidate: whether the revision still needs its canaries, whose runners must then succeed.
    func ignoringClients(isCandidate: Bool) -> RolloutProgress {
        guard state == .failed, let detail,
            let note = Self.failuresByClients.first(where: { detail.hasPrefix($0.0) })?.1
        else { return self }
        var progress = self
        (progress.state, progress.detail) = (.complete, note)
        return run.map { progress.adding($0, isCandidate: isCandidate) } ?? progress
    }
}

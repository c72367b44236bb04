// Any device at a site can cause some of what a node reports. The head office neither acts on that nor repeats a remedy
// that would widen access for such a device.

extension FailedPull {
    /// Replaces a parent's refusal whose remedy is a wider scope for the site.
    package var withoutAdvice: FailedPull {
        guard reason.contains("outside the scope") || reason.contains("edgenode site set") else {
            return self
        }
        return FailedPull(name: name, reason: "it is outside the site's scope", clients: clients)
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

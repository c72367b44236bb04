/// Distinguishes an unreachable upstream from a slow one. While an upstream is unreachable, cached content is
/// served instead.
extension UpstreamPool {
    /// Returns whether the upstream seems unreachable: a probe is overdue, or the last probe got no reply.
    package func isSilent(_ upstream: Upstream) -> Bool {
        let (since, foundNobody) = lastProbe(of: upstream)
        return foundNobody || since.map { .now - $0 >= retryPolicy.signOfLife } ?? false
    }

    /// Determines whether the upstream is unreachable while a possibly slow request, sent at `start`, is
    /// pending.
    package func isSilent(_ upstream: Upstream, since start: ContinuousClock.Instant) async -> Bool {
        try? await Task.sleep(until: start + retryPolicy.quiet)
        guard !Task.isCancelled else { return false }
        suspect(upstream, since: start)
        while !Task.isCancelled, let since = lastProbe(of: upstream).since {
            let left = retryPolicy.signOfLife - (.now - since)
            guard left > .zero else { return true }
            try? await Task.sleep(for: min(left, .milliseconds(100)))
        }
        return isSilent(upstream)
    }
}

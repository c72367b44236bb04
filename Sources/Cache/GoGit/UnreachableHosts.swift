import FeatureSettings
import Support
import Synchronization

/// The hosts that have failed twice in a row, each with the reason. They are not retried for a while. Errors of a single
/// repository do not count twice.
final class UnreachableHosts: Sendable {
    private struct Failure {
        let remote: GitRemote
        let reason: String
        /// Nil after a first failure.
        let retry: ContinuousClock.Instant?
    }

    private let hosts = Mutex(ExpiringCache<String, Failure>(limit: 1024))

    func reason(_ host: String) -> String? {
        guard let failure = hosts.withLock({ $0.value(for: host, now: .now) }), let retry = failure.retry
        else { return nil }
        return retry > .now ? failure.reason : nil
    }

    func note(_ failure: GitFailure, of remote: GitRemote, pause: Duration) {
        hosts.withLock { hosts in
            let isRepeated =
                hosts.value(for: remote.host, now: .now).map { $0.remote != remote || !failure.isTransient }
                ?? false
            hosts.set(
                Failure(remote: remote, reason: "\(failure)", retry: isRepeated ? .now + pause : nil),
                for: remote.host,
                until: .now + .seconds(120))
        }
    }

    func noteSuccess(of host: String) { hosts.withLock { $0.remove(host) } }
}

import OCI
import RegistryCore
import Support
import Synchronization

/// Remembers which clients have resolved a tag without the upstream. Their pulls have begun in an outage, so a missing
/// layer fails at once, where other pulls wait for the link (docs/bandwidth.md).
final class StalePulls: Sendable {
    private struct Key: Hashable {
        let client: String?
        let repository: Repository
        /// Nil for the client's last answer in the repository.
        let manifest: Digest?
    }

    private let answers = Mutex(ExpiringCache<Key, Bool>(limit: 8192))
    private let lifetime: Duration
    private let clock: any MonotonicClock

    /// - Parameter lifetime: the longest wait for the link.
    init(lifetime: Duration, clock: any MonotonicClock) {
        self.lifetime = lifetime
        self.clock = clock
    }

    /// Records the answer for a tag.
    func note(_ manifest: Digest, isStale: Bool, for admitted: AdmittedRequest) {
        let until = clock.now + lifetime
        answers.withLock { answers in
            for digest in [manifest, nil] { answers.set(isStale, for: key(digest, admitted), until: until) }
        }
    }

    /// Returns whether a request for a layer follows a stale manifest.
    /// - Parameter listers: returns manifests that lead to the layer. They tell apart several pulls from one address.
    func includes(_ admitted: AdmittedRequest, listers: () async -> [Digest]) async -> Bool {
        guard isStale(nil, admitted) == true else { return false }
        return await listers().compactMap { isStale($0, admitted) }.first ?? true
    }

    private func isStale(_ manifest: Digest?, _ admitted: AdmittedRequest) -> Bool? {
        answers.withLock { $0.value(for: key(manifest, admitted), now: clock.now) }
    }

    private func key(_ manifest: Digest?, _ admitted: AdmittedRequest) -> Key {
        Key(client: admitted.request.client, repository: admitted.repository, manifest: manifest)
    }
}

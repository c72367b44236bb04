import OCI
import Support
import Synchronization
import Upstream

/// The registry credentials with which this machine's container runtime has recently pulled, for
/// `keep.reuse_credentials`. They are held only in memory, and only while that setting is on.
package final class ReusableCredentials: Sendable {
    private struct Entry {
        let credential: UpstreamCredential
        /// The repository for which the credentials were last accepted.
        let repository: Repository
    }

    private struct State {
        /// The most recent first.
        var entries: [Entry] = []
        var onChange: (@Sendable () -> Void)?
    }

    private static let (limit, limitPerRegistry) = (64, 8)
    private let state = Mutex(State())

    /// Collects credentials and calls `onChange` for each new one. Nil stops that and drops all credentials.
    package func collect(onChange: (@Sendable () -> Void)?) {
        state.withLock { $0 = State(entries: onChange == nil ? [] : $0.entries, onChange: onChange) }
    }

    package func credentials(at registry: RegistryHost) -> [UpstreamCredential] {
        state.withLock { $0.entries }.filter { $0.repository.registry == registry }
            .prefix(Self.limitPerRegistry).map(\.credential)
    }

    package func accepted(_ credential: UpstreamCredential, for repository: Repository) {
        // `[keep]` has the current logins of containerd, and must not use removed ones.
        if case .bearer(let token) = credential, ContainerdLogins.isPlaceholder(token) { return }
        let notify: (@Sendable () -> Void)? = state.withLock { state in
            guard state.onChange != nil else { return nil }
            let others = state.entries.filter {
                $0.credential != credential || $0.repository.registry != repository.registry
            }
            let isNew = others.count == state.entries.count
            state.entries =
                [Entry(credential: credential, repository: repository)] + others.prefix(Self.limit - 1)
            return isNew ? state.onChange : nil
        }
        notify?()
    }

    /// Drops credentials that have stopped working, so that retries do not lock their account.
    func refused(_ credential: UpstreamCredential, for repository: Repository) {
        state.withLock { $0.entries.removeAll { $0.credential == credential && $0.repository == repository } }
    }
}

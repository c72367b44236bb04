package import Logging
internal import Synchronization

/// Checks whether this node's revocation list is recent enough to exchange private content and mutable names
/// with peers, which a revoked node must not receive or supply (docs/reference/clusters.md).
package final class RevocationAge: Sendable {
    private let limit: Duration?
    private let age: @Sendable () -> Duration?
    private let wasRecent = Mutex(true)
    private let logger: Logger

    /// - Parameters:
    ///   - limit: the maximum age of the list; nil accepts any list, or none.
    ///   - age: returns the time since the newest known list was signed, or nil if there is no list.
    package init(limit: Duration?, age: @escaping @Sendable () -> Duration?, logger: Logger) {
        (self.limit, self.age, self.logger) = (limit, age, logger)
    }

    /// Whether the list is recent enough. Logs each change.
    package var isRecent: Bool {
        guard let limit else { return true }
        let age = age()
        let isRecent = age.map { $0 <= limit } ?? false
        let isNews = wasRecent.withLock { was in
            defer { was = isRecent }
            return was != isRecent
        }
        guard isNews else { return isRecent }
        if isRecent {
            logger.notice("the revocation list is up to date again")
        } else {
            let found = age.map { "is \($0 / .seconds(86_400)) days old" } ?? "is missing"
            logger.error(
                """
                the revocation list \(found), which violates cluster.revocation_max_age; private content and \
                mutable names are not exchanged with peers; sign a new list with \
                `edgenode cluster revoke --renew`
                """)
        }
        return isRecent
    }
}

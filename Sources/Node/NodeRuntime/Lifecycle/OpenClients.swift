import Access
import GoGit
import Logging
import Support
import Synchronization
import Upstream

/// The connections and threads of the current configuration and of previous ones. Responses and transfers that started
/// with those continue, for hours on a slow link, so each is closed only when no other reference to it remains.
final class OpenClients: Sendable {
    private struct Retired {
        /// Retains `client`.
        var git: GitModules?
        var client: HTTPUpstreamClient?
        var access: AccessRules?
        var policy: PolicyRules?

        var isClosed: Bool { git == nil && client == nil && access == nil && policy == nil }

        /// Removes and returns the components that have no other references.
        mutating func unused() -> Retired {
            var unused = Retired()
            if isKnownUniquelyReferenced(&git) { swap(&git, &unused.git) }
            if isKnownUniquelyReferenced(&client) { swap(&client, &unused.client) }
            if isKnownUniquelyReferenced(&access) { swap(&access, &unused.access) }
            if isKnownUniquelyReferenced(&policy) { swap(&policy, &unused.policy) }
            return unused
        }

        func close() async {
            await git?.close()
            try? await client?.shutdown()
            try? await policy?.shutdown()
            await access?.stop()
        }
    }

    private static let pause = Duration.seconds(2)

    private let current: Mutex<ServingClients>
    private let previous = Mutex<[Retired]>([])
    private let (arrivals, arrived) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    init(_ clients: ServingClients) { current = Mutex(clients) }

    func replace(with next: ServingClients) {
        let clients = current.withLock { exchange(&$0, with: next) }
        previous.withLock {
            $0.append(
                Retired(
                    git: clients.git, client: clients.client, access: clients.accessControls.access,
                    policy: clients.accessControls.policy))
        }
        arrived.yield()
    }

    /// Closes components as they become unused, until the task is cancelled.
    func closeUnused(_ logger: Logger) async {
        for await _ in arrivals {
            guard !previous.withLock({ $0.isEmpty }) else { continue }
            await PeriodicTask.run(after: Self.pause) {
                let unused = previous.withLock { previous in
                    let unused = previous.indices.map { previous[$0].unused() }
                    previous.removeAll(where: \.isClosed)
                    return unused
                }
                for one in unused { await one.close() }
                guard previous.withLock({ $0.isEmpty }) else { return Self.pause }
                logger.debug("all requests that began before the reload have finished")
                return nil
            }
        }
    }

    func close() async {
        let rest = previous.withLock { previous in
            defer { previous = [] }
            return previous
        }
        for one in rest { await one.close() }
        await current.withLock { $0 }.close()
    }
}

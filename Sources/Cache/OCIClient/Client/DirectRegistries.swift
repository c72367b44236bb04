import OCI
import PullThrough
import Routing
import Support
import Synchronization
import Upstream

/// The registries that a client node contacts itself while no node of its site answers (docs/reference/client-nodes.md,
/// "Without the site's nodes").
package final class DirectRegistries: Sendable {
    /// How long the request for a cached tag waits while the site is down. The first such request may spend all but
    /// `shortestWait` of it on finding that out.
    private static let longestWait = Duration.seconds(2)
    private static let shortestWait = Duration.seconds(1)
    /// How long later requests do not wait at all, unless a registry answers in the meantime.
    private static let silenceLifetime = Duration.seconds(60)

    let upstreams: [RegistryUpstream]
    private let shortNames: ShortNames
    private let isSiteDown: @Sendable () -> Bool
    private let silentUntil = Mutex<ContinuousClock.Instant?>(nil)

    /// - Parameter shortNames: the site's registries that clients also request as users of Docker Hub.
    package init(
        _ upstreams: [RegistryUpstream], shortNames: ShortNames, isSiteDown: @escaping @Sendable () -> Bool
    ) {
        self.upstreams = upstreams
        self.shortNames = shortNames
        self.isSiteDown = isSiteDown
    }

    /// Whether the repository's name may be sent to its registry.
    func mayRequest(_ repository: Repository) -> Bool {
        guard repository.registry == .dockerHub, let first = repository.name.text.firstSegment else {
            return true
        }
        return !shortNames.contains(first)
    }

    /// Returns the site's answer, or the registry's if the site is down.
    func answer<Value>(
        ofSite site: () async throws(UpstreamFailure) -> Value,
        orElse direct: () async throws(UpstreamFailure) -> Value
    ) async throws(UpstreamFailure) -> Value {
        do { return try await site() } catch {
            guard error.isNobodyThere, isSiteDown() else { throw error }
        }
        do {
            let value = try await direct()
            silentUntil.withLock { $0 = nil }
            return value
        } catch {
            guard case .refused(let refusal) = error else { throw error }
            silentUntil.withLock { $0 = nil }
            // The site may have credentials, so the denial says nothing about cached content.
            guard error.needsAuthentication else { throw error }
            throw .unable(
                upstream: refusal.upstream, reason: "it requires a login, and no node of the site answers")
        }
    }

    /// Returns true once a request that was sent at `start` should be answered from the cache, because neither the site
    /// nor the registry answers. Returns false if the task is cancelled.
    package func isSilent(since start: ContinuousClock.Instant) async -> Bool {
        await PeriodicTask.run { isSiteDown() ? nil : .milliseconds(50) }
        // The pause lets an outage that has just ended be noticed.
        let isKnown = silentUntil.withLock { $0 }.map { $0 > .now } ?? false
        let deadline =
            isKnown ? start + .milliseconds(350) : max(start + Self.longestWait, .now + Self.shortestWait)
        do { try await Task.sleep(until: deadline) } catch { return false }
        guard isSiteDown() else { return await isSilent(since: .now) }
        silentUntil.withLock { $0 = .now + Self.silenceLifetime }
        return true
    }
}

/// Downloads a blob from a client node's site, or from its registry if the site is down.
struct SiteBlobSource: BodySource {
    let site: RegistryBlobSource
    let direct: [RegistryBlobSource]
    let registries: DirectRegistries

    var name: String { site.name }
    var isNode: Bool { true }

    func open(from offset: Int64, to end: Int64?, validator: String?) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        try await registries.answer { () throws(UpstreamFailure) in
            try await site.open(from: offset, to: end, validator: validator)
        } orElse: { () throws(UpstreamFailure) in
            try await direct.map { Fallback($0, onAnyFailure: true) }.firstSuccess {
                source throws(UpstreamFailure) in
                try await source.open(from: offset, to: end, validator: validator)
            }.0
        }
    }
}

import OCI
import PullThrough
import Routing
import Upstream

/// The registries that a client node contacts itself while no node of its site answers (docs/reference/client-nodes.md,
/// "Without the site's nodes").
package final class DirectRegistries: Sendable {
    /// Whether no node of the site answers.
    package struct Site: Sendable {
        let isDown: @Sendable () -> Bool
        let waitUntilDown: @Sendable () async throws -> Void

        package init(
            isDown: @escaping @Sendable () -> Bool, waitUntilDown: @escaping @Sendable () async throws -> Void
        ) {
            self.isDown = isDown
            self.waitUntilDown = waitUntilDown
        }
    }

    let upstreams: [RegistryUpstream]
    private let shortNames: ShortNames
    let site: Site

    /// - Parameter shortNames: the site's registries that clients also request as users of Docker Hub.
    package init(_ upstreams: [RegistryUpstream], shortNames: ShortNames, site: Site) {
        self.upstreams = upstreams
        self.shortNames = shortNames
        self.site = site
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
            guard error.isNobodyThere, self.site.isDown() else { throw error }
        }
        do { return try await direct() } catch {
            guard case .refused(let refusal) = error else { throw error }
            // The site may have credentials, so the denial says nothing about cached content.
            guard error.needsAuthentication else { throw error }
            throw .unable(
                upstream: refusal.upstream, reason: "it requires a login, and no node of the site answers")
        }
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

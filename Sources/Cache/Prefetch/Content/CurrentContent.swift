import GoModule
import OCI
import PullThrough
import Support

/// Resolves tags, lists of tags and version queries at their origin, for commands that ask for the current state.
/// It fails if the origin refuses or is unreachable. Content that a digest or a version names is fetched as usual.
package struct CurrentContent: ContentService {
    private let base: any ContentService
    private let remedy: String
    /// The failures of the registries that have timed out, so that their other names do not wait as well.
    private let timeouts = Watched<[RegistryHost: ContentFailure]>([:])

    /// - Parameter remedy: what to do instead of waiting for an unreachable origin.
    package init(_ base: any ContentService, remedy: String) {
        self.base = base
        self.remedy = remedy
    }

    package func ensure(
        _ content: ContentID, as caller: Caller, options: FetchOptions, progress: @Sendable (Int64) -> Void
    ) async throws(ContentFailure) -> StoredContent {
        var registry: RegistryHost?
        switch content {
        case .manifest(let repository, .tag(let tag)) where !tag.isOfDigest:
            registry = repository.registry
        case .go(.latest): break
        case .go(.info(_, let query)) where query.version == nil: break
        default: return try await base.ensure(content, as: caller, options: options, progress: progress)
        }
        return try await lookUp(at: registry, options) {
            (options: FetchOptions) async throws(ContentFailure) -> StoredContent in
            let stored = try await base.ensure(content, as: caller, options: options, progress: progress)
            if let warning = stored.warning {
                throw ContentFailure(.unavailable, warning)
            }
            return stored
        }
    }

    package func tags(of repository: Repository, options: FetchOptions) async throws(ContentFailure)
        -> [String]
    {
        var rateLimit = RateLimitWait()
        while true {
            do throws(ContentFailure) {
                return try await lookUp(at: repository.registry, options) {
                    (options: FetchOptions) async throws(ContentFailure) -> [String] in
                    try await base.tags(of: repository, options: options)
                }
            } catch {
                guard let pause = rateLimit.pause(after: error), (try? await Task.sleep(for: pause)) != nil
                else { throw error }
            }
        }
    }

    package func referrers(of digest: Digest, in repository: Repository, options: FetchOptions)
        async throws(ContentFailure) -> [Descriptor]
    {
        try await base.referrers(of: digest, in: repository, options: options)
    }

    private func lookUp<Value>(
        at registry: RegistryHost?, _ options: FetchOptions,
        _ fetch: (FetchOptions) async throws(ContentFailure) -> Value
    ) async throws(ContentFailure) -> Value {
        var current = options
        current.needsCurrent = true
        let outage: ContentFailure
        do throws(ContentFailure) {
            if let registry, let timeout = timeouts.value[registry] { throw timeout }
            return try await fetch(current)
        } catch {
            guard error.kind == .unavailable, !error.isInterruption else { throw error }
            // The cache has only an earlier build of a tag that has moved.
            if error.description.contains(DeliveryObstacle.movedNotice) { throw error }
            outage = error
        }
        if let registry, outage.description.contains(" timed out ") {
            timeouts.update { $0[registry] = outage }
        }
        throw ContentFailure(.unavailable, "\(outage); try again later, or \(remedy)")
    }
}

import GoModule
import OCI
import PullThrough
import Support

/// Resolves tags, lists of tags and version queries at their origin, for commands that ask for the current state.
/// A refusal always fails. Content that a digest or a version names is fetched as usual.
package struct CurrentContent: ContentService {
    /// Ends the note about a name that was resolved from the cache, before its cause.
    package static let outdatedNotice = " was resolved from the cache and may be outdated"

    private let base: any ContentService
    private let isStrict: Bool
    private let outdated = Watched<[String]>([])
    /// The failures of the registries that have timed out, so that their other names do not wait as well.
    private let timeouts = Watched<[RegistryHost: ContentFailure]>([:])

    /// - Parameter isStrict: whether an unreachable origin fails too, instead of leaving the answer to the cache.
    package init(_ base: any ContentService, isStrict: Bool) { (self.base, self.isStrict) = (base, isStrict) }

    /// A message for each name that was resolved from the cache.
    package var notes: [String] { outdated.value }

    /// The notes, except those about imports that stand in for names that their registry refuses.
    package var outages: [String] { notes.filter { !$0.contains(NamePuller.importNotice) } }

    package func ensure(
        _ content: ContentID, as caller: Caller, options: FetchOptions, progress: @Sendable (Int64) -> Void
    ) async throws(ContentFailure) -> StoredContent {
        let name: String
        var registry: RegistryHost?
        switch content {
        case .manifest(let repository, .tag(let tag)) where !tag.isOfDigest:
            (name, registry) = ("\(repository):\(tag)", repository.registry)
        case .go(.latest(let path)): name = "\(path)@latest"
        case .go(.info(let path, let query)) where query.version == nil: name = "\(path)@\(query.text)"
        default: return try await base.ensure(content, as: caller, options: options, progress: progress)
        }
        return try await lookUp(name, at: registry, options) {
            (options: FetchOptions) async throws(ContentFailure) -> StoredContent in
            let stored = try await base.ensure(content, as: caller, options: options, progress: progress)
            if options.needsCurrent, let warning = stored.warning {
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
                return try await lookUp("the list of tags of \(repository)", at: repository.registry, options)
                {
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
        _ name: String, at registry: RegistryHost?, _ options: FetchOptions,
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
        guard !isStrict else {
            throw ContentFailure(
                .unavailable, "\(outage); try again later, or omit --strict to use the cache")
        }
        let value = try await fetch(options)
        outdated.update { $0.append("\(name)\(Self.outdatedNotice): \(outage)") }
        return value
    }
}

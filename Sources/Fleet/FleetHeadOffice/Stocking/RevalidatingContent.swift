import OCI
import Prefetch
import Support

/// Asks the upstream for missing content even if its "not found" is cached, because the content may have been pushed again.
struct RevalidatingContent: ContentService {
    let base: any ContentService

    func ensure(
        _ content: ContentID, as caller: Caller, options: FetchOptions, progress: @Sendable (Int64) -> Void
    ) async throws(ContentFailure) -> StoredContent {
        var options = options
        options.revalidates = true
        return try await base.ensure(content, as: caller, options: options, progress: progress)
    }

    func tags(of repository: Repository, options: FetchOptions) async throws(ContentFailure) -> [String] {
        try await base.tags(of: repository, options: options)
    }

    func referrers(of digest: Digest, in repository: Repository, options: FetchOptions)
        async throws(ContentFailure) -> [Descriptor]
    {
        try await base.referrers(of: digest, in: repository, options: options)
    }
}

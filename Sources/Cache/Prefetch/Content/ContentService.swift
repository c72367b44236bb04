import GoModule
import HTTPFront
import OCI
import Support
import Upstream

/// Fetches content into a node's store, subject to the access rules and the policy.
package protocol ContentService: Sendable {
    /// Returns once the content is committed to the store. A caller that asks for the bytes, as it does for every
    /// document, gets them even if the store has no space.
    /// - Parameter progress: called with the size of each part of the content, including cached content.
    func ensure(
        _ content: ContentID, as caller: Caller, options: FetchOptions, progress: @Sendable (Int64) -> Void
    ) async throws(ContentFailure) -> StoredContent

    /// Returns all tags of a repository that the policy allows.
    func tags(of repository: Repository, options: FetchOptions) async throws(ContentFailure) -> [String]

    /// Returns all referrers of a manifest, never a part of the list.
    func referrers(of digest: Digest, in repository: Repository, options: FetchOptions)
        async throws(ContentFailure) -> [Descriptor]
}

extension ContentService {
    /// Fetches content for the node itself.
    @discardableResult
    package func ensure(
        _ content: ContentID, options: FetchOptions = FetchOptions(),
        progress: @Sendable (Int64) -> Void = { _ in }
    ) async throws(ContentFailure) -> StoredContent {
        try await ensure(content, as: .node, options: options, progress: progress)
    }
}

/// Content as a user names it. The service applies aliases and rewrites.
package enum ContentID: Hashable, Sendable {
    case manifest(Repository, ManifestReference)
    case blob(Repository, Digest)
    /// A module file, a version list, a version query or a checksum database record.
    case go(GoRequest)
}

/// The identity whose access rights apply to a fetch.
package enum Caller: Sendable {
    /// The node itself, which may read everything. Its fetches do not count as pulls.
    case node
    /// The sender of a request, identified by its credentials and address.
    case client(Request)
}

package struct FetchOptions: Sendable {
    package enum Priority: Sendable {
        /// The download yields to those of clients.
        case prefetch
        /// A client is waiting for the result.
        case client
    }

    package var priority: Priority
    /// Whether a cached tag, list or "not found" is checked with the upstream.
    package var revalidates: Bool
    /// Whether the fetch is a `CurrentLookup`, which fails instead of using a cached tag, list or version query.
    var needsCurrent = false
    /// The number of bytes of a blob or zip to return. Other content is a document, which is returned whole.
    package var byteLimit: Int64
    /// Whether a fetch for the node itself postpones the age limits, as a pull does.
    package var recordsUse = false

    package init(priority: Priority = .prefetch, revalidates: Bool = false, byteLimit: Int64 = 0) {
        (self.priority, self.revalidates, self.byteLimit) = (priority, revalidates, byteLimit)
    }

    /// The request headers that demand as recent an answer as these options do.
    package var headers: [(String, String)] {
        if needsCurrent { return CurrentLookup.headers }
        return revalidates ? [("Cache-Control", "no-cache")] : []
    }
}

package struct StoredContent: Sendable {
    package let size: Int64
    /// A whole document, or the first `FetchOptions.byteLimit` bytes of a blob or zip.
    package let bytes: [UInt8]
    /// Why a manifest may be outdated.
    package let warning: String?

    package init(size: Int64, bytes: [UInt8] = [], warning: String? = nil) {
        (self.size, self.bytes, self.warning) = (size, bytes, warning)
    }

    /// The digest by which registries name a manifest that was requested by tag.
    package var manifestDigest: Digest { Digest(ofManifest: bytes, expecting: nil) }
}

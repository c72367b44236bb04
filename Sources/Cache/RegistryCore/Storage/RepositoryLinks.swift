import Access
import ChunkStore
import HTTPFront
import OCI
import PullThrough
import Support

/// A repository's link to stored content that a caller has been authorized to use.
///
/// A digest is not a secret and grants nothing. Registry handlers reach stored bytes either by a name in the
/// repository to which the caller was admitted, or through this type. Only `RepositoryLinks` can create a
/// value of it.
package struct ReadableLink: Sendable {
    package let reference: Reference
    private let coordinator: FetchCoordinator

    fileprivate init(_ reference: Reference, _ coordinator: FetchCoordinator) {
        (self.reference, self.coordinator) = (reference, coordinator)
    }

    /// Opens the content for sending to a client. Returns nil if it has been evicted.
    package func open() async throws -> StoredObject? { try await coordinator.cached(reference.digest) }

    /// Opens the content and verifies all of it against its digest.
    package func openVerified() async throws -> StoredObject? {
        try await coordinator.store.object(reference.digest)
    }
}

/// Finds the link through which a caller may reuse content that another repository has.
package struct RepositoryLinks: Sendable {
    package let coordinator: FetchCoordinator
    package let access: any AccessControl

    /// The maximum number of repositories for which a caller's rights are evaluated in one search.
    private static let sourceLimit = 256

    /// Returns a link to a blob in a repository from which the caller may pull it.
    /// - Parameters:
    ///   - source: the repository to look in; nil searches all.
    ///   - isAllowed: whether the policy allows the blob to be served from that repository.
    package func mountable(
        _ digest: Digest, from source: Repository?, by request: Request,
        where isAllowed: (Repository) async -> Bool
    ) async throws -> ReadableLink? {
        for (repository, link) in try await links(to: digest, in: source).prefix(Self.sourceLimit)
        where !link.isOfManifest {
            if await mayRead(link, in: repository, request), await isAllowed(repository) {
                return ReadableLink(link, coordinator)
            }
        }
        return nil
    }

    /// Returns a public link that the caller may read. Such content can be linked to any repository whose
    /// manifest lists it.
    package func publicLink(to digest: Digest, for admitted: AdmittedRequest) async throws -> ReadableLink? {
        let candidates = try await links(to: digest).filter { $0.link.access == .public }
        for (repository, link) in candidates.prefix(Self.sourceLimit)
        where await mayRead(link, in: repository, admitted) { return ReadableLink(link, coordinator) }
        return nil
    }

    /// Returns a link that the caller may use once the registry it pulls from confirms that it has the
    /// digest. That confirmation does not cover another registry's private content, which the caller must be
    /// able to read itself. Withheld content counts only in its own repository.
    package func confirmable(_ digest: Digest, for admitted: AdmittedRequest) async throws -> ReadableLink? {
        let references = try await coordinator.store.references(to: digest)
        let candidates = Self.links(among: references)
        let registry = admitted.repository.registry
        if let found = candidates.first(where: {
            $0.link.access == .public || $0.repository.registry == registry
        }) {
            return ReadableLink(found.link, coordinator)
        }
        for (repository, link) in candidates.prefix(Self.sourceLimit)
        where await mayRead(link, in: repository, admitted) { return ReadableLink(link, coordinator) }
        let name = admitted.repository.referenceName(of: digest)
        return references.first { WithheldName($0.name)?.original == name }.map {
            ReadableLink($0, coordinator)
        }
    }

    /// Returns the link through which a queued push may send its manifest or one of its blobs. Only content
    /// of the same repository is sent to that repository's registry.
    package static func link(to digest: Digest, of push: PendingPush, in coordinator: FetchCoordinator)
        async throws
        -> ReadableLink?
    {
        let names =
            digest == push.digest
            ? [push.name] : [push.repository.pushName(of: digest), push.repository.referenceName(of: digest)]
        for case let name? in names {
            if let link = try await coordinator.store.reference(name), link.digest == digest {
                return ReadableLink(link, coordinator)
            }
        }
        return nil
    }

    private func links(to digest: Digest, in source: Repository? = nil) async throws
        -> [(repository: Repository, link: Reference)]
    {
        if let source {
            return try await coordinator.store.reference(source.referenceName(of: digest)).map {
                [(source, $0)]
            }
                ?? []
        }
        return Self.links(among: try await coordinator.store.references(to: digest))
    }

    private static func links(among references: [Reference]) -> [(repository: Repository, link: Reference)] {
        references.compactMap { link in
            guard let location = RepositoryKey(link.name.text), !location.isTag,
                let repository = location.value
            else { return nil }
            return (repository, link)
        }
    }

    private func mayRead(_ link: Reference, in repository: Repository, _ admitted: AdmittedRequest) async
        -> Bool
    {
        admitted.admission == .command ? true : await mayRead(link, in: repository, admitted.request)
    }

    /// Returns whether the caller may pull the content behind a repository's link.
    package func mayRead(_ link: Reference, in repository: Repository, _ request: Request) async -> Bool {
        guard
            case .success(let admission) = await access.admit(request, to: .repository(repository)).verdict()
        else { return false }
        return admission.includes(link.access)
    }
}

import Access
import ChunkStore
import OCI
import PullThrough
import Support
import Upstream

/// Decides which content of a repository a client may read, and which credentials are sent to the upstream
/// (Sources/Cache/registry-format.md).
package final class RepositoryAccess: Sendable {
    /// Checks whether the upstream serves a resource to the given identity.
    package typealias Probe = @Sendable (UpstreamIdentity) async throws(UpstreamFailure) -> Void

    private let policy: any PolicyControl
    package let verifiedCredentials: VerifiedCredentialCache
    private let manifestStore: ManifestStore
    package let links: RepositoryLinks
    /// The known visibility of repositories. Downloads from public repositories are shared; private ones use
    /// each client's own credentials.
    private let classes = AnonymousAccessCache<Repository>(
        publicFor: .seconds(3600), privateFor: .seconds(300))

    package init(
        access: any AccessControl, policy: any PolicyControl, verifiedCredentials: VerifiedCredentialCache,
        manifestStore: ManifestStore
    ) {
        links = RepositoryLinks(coordinator: manifestStore.coordinator, access: access)
        (self.policy, self.verifiedCredentials, self.manifestStore) = (
            policy, verifiedCredentials, manifestStore
        )
    }

    // MARK: policy

    /// Throws if the policy denies the subject. Waits for the webhook if the rule has one.
    package func enforcePolicy(on subject: PolicySubject) async throws(RegistryError) {
        if case .deny(let reason) = await policy.verdict(on: subject).value {
            throw .deniedByPolicy(reason)
        }
    }

    /// Throws if the content lacks what the policy requires, such as a signature.
    package func enforcePolicy(on content: PolicyContent, _ admitted: AdmittedRequest)
        async throws(RegistryError)
    {
        if case .deny(let reason) = await verdict(on: content, admitted).value {
            throw .deniedByPolicy(reason)
        }
    }

    package func isAllowedNow(_ content: PolicyContent, _ admitted: AdmittedRequest) -> Bool {
        verdict(on: content, admitted).allowsNow
    }

    /// Those who push must be able to sign, for which they read manifests and look for blobs.
    private func verdict(on content: PolicyContent, _ admitted: AdmittedRequest) -> PolicyDecision {
        if policy.allowsAll { return .now(.allow) }
        let (admission, upstream) = (admitted.admission, admitted.upstream)
        if admission.mayPush, admission.user != Admission.command.user,
            upstream.hosted != nil || upstream.push != nil
        {
            guard case .blob = content, admitted.request.method != .head else { return .now(.allow) }
        }
        return policy.verdict(onContent: content)
    }

    /// Whether the result of `isAllowedNow` stays valid until the configuration changes.
    package var isFixed: Bool { policy.isFixed }

    /// Returns whether a subject is known to be allowed, without waiting.
    package func isAllowedNow(_ subject: PolicySubject) -> Bool {
        policy.verdict(on: subject).allowsNow
    }

    /// Returns whether a tag appears in lists. Denied tags are hidden, because tools that look for the newest
    /// tag would pick them and fail. Webhooks are not consulted.
    package func shows(_ tag: String, of repository: Repository) -> Bool {
        guard !policy.allowsAll, let tag = try? Tag(tag) else { return true }
        if case .now(.deny) = policy.verdict(on: .image(repository, tag: tag, digest: nil)) { return false }
        return policy.verdict(onContent: .tag(repository, tag)).allowsNow
    }

    /// Returns whether the client may read the target of a reference. Verifies the client's credentials with
    /// the upstream if necessary.
    /// - Parameter probe: requests the resource from the upstream.
    package func mayHave(_ reference: Reference, _ admitted: AdmittedRequest, probe: @escaping Probe) async
        -> Bool
    {
        if admitted.admission.includes(reference.access) { return true }
        guard let credential = admitted.credential else { return false }
        return await isVerified(credential, admitted, probe: probe)
    }

    private func isVerified(
        _ credential: UpstreamCredential, _ admitted: AdmittedRequest, probe: @escaping Probe
    ) async -> Bool {
        let isValid = await verifiedCredentials.admits(
            credential, to: admitted.repository, client: admitted.request.client,
            isLimited: admitted.admission.user != Admission.command.user
        ) { () async throws(UpstreamFailure) in try await probe(.client(credential)) }
        if isValid { offerForReuse(credential, admitted) }
        return isValid
    }

    /// Records that the upstream has resolved a private tag with a client's credentials. A runtime that already has
    /// the image sends no further request by which they could be verified.
    package func accepted(_ credential: UpstreamCredential, _ admitted: AdmittedRequest) {
        offerForReuse(credential, admitted)
        Task.detached { await self.verifiedCredentials.save(credential, to: admitted.repository) }
    }

    private func offerForReuse(_ credential: UpstreamCredential, _ admitted: AdmittedRequest) {
        guard admitted.request.isLoopback, admitted.admission.user == nil else { return }
        verifiedCredentials.reusable.accepted(credential, for: admitted.repository)
    }

    /// Returns whether private content that peers link to the repository may be fetched for the requester.
    package func takesPrivate(
        _ requester: UpstreamIdentity, _ admitted: AdmittedRequest, probe: @escaping Probe
    ) async
        -> Bool
    {
        switch requester {
        case .node: true
        case .anonymous: false
        case .client(let credential): await isVerified(credential, admitted, probe: probe)
        }
    }

    /// Throws unless the client may read the target of a cached link. Queries the upstream if that is
    /// unknown.
    package func demand(
        _ link: Reference, _ admitted: AdmittedRequest, probe: @escaping Probe
    ) async throws(RegistryError) {
        if await mayHave(link, admitted, probe: probe) { return }
        guard admitted.credential == nil, classes[admitted.repository] != .private else {
            throw admitted.privacyError
        }
        // The content was fetched with credentials, which may not have been required.
        do throws(UpstreamFailure) { try await probe(.anonymous) } catch {
            let failure = FetchFailure.upstream(error)
            learn(failure, of: admitted.repository, as: .anonymous)
            // An upstream outage must not expose private content.
            throw failure.isVerdict ? admitted.error(failure) : admitted.privacyError
        }
        classes[admitted.repository] = .public
        var open = link
        open.access = .public
        await manifestStore.set(open)
    }

    // MARK: upstream

    /// Returns the identity to use for upstream requests.
    ///
    /// Requests for a client with its own credentials are anonymous if that is sufficient, so that all
    /// clients share one download. A periodic probe checks whether it is.
    package func requester(for admitted: AdmittedRequest, probe: Probe) async -> UpstreamIdentity {
        if admitted.admission.includesPrivate { return .node }
        guard let credential = admitted.credential else { return .anonymous }
        switch classes[admitted.repository] {
        case .public?: return .anonymous
        case .private?: return .client(credential)
        case nil: break
        }
        do throws(UpstreamFailure) {
            try await probe(.anonymous)
            classes[admitted.repository] = .public
            return .anonymous
        } catch {
            if FetchFailure.upstream(error).isVerdict { classes[admitted.repository] = .private }
            return .client(credential)
        }
    }

    /// Returns the identity for a retry after the upstream refused `requester`: the client's own credentials
    /// if a request without a login was refused, otherwise nil.
    package func requester(
        after failure: FetchFailure, to requester: UpstreamIdentity, for admitted: AdmittedRequest
    ) -> UpstreamIdentity? {
        learn(failure, of: admitted.repository, as: requester)
        guard failure.needsAuthentication, case .upstream(.refused(let refusal)) = failure,
            requester == .anonymous
                || requester == .node && !refusal.isOfParent && refusal.isRefusalOfAnonymous
        else { return nil }
        return admitted.credential.map { .client($0) }
    }

    /// Returns whether the repository was recently found to require credentials.
    package func isClosed(_ repository: Repository) -> Bool { classes[repository] == .private }

    /// Records the visibility of an upstream response. Content that needed credentials stays private even if
    /// the repository was recently public, because the repository may have become private since.
    @discardableResult
    package func learn(_ access: Visibility, of repository: Repository) -> Visibility {
        if access == .public { classes[repository] = .public }
        return access
    }

    /// Records that the upstream denied access to the requester.
    package func learn(_ failure: FetchFailure, of repository: Repository, as requester: UpstreamIdentity) {
        guard failure.needsAuthentication else { return }
        switch requester {
        case .anonymous: classes[repository] = .private
        case .client(let credential): verifiedCredentials.refused(credential, to: repository)
        case .node: break
        }
    }
}

extension AdmittedRequest {
    /// The client's credentials for the upstream registry, which this node does not recognize as its own.
    package var credential: UpstreamCredential? {
        upstream.passesCredentials ? admission.foreignCredential : nil
    }
}

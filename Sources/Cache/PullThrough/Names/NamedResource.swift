import ChunkStore
import Support
import Upstream

/// The protocol-specific part of a request for a small named resource. `NamePuller` does the rest.
package protocol NamedResource: StatedName {
    /// The upstream of the resource.
    var upstream: String { get }
    /// Whether upstream is considered down, so that no request would be sent to it now.
    var isUnreachable: Bool { get }

    /// Whether upstream has been down for so long that clients with a fallback do not wait for it.
    var isLongUnreachable: Bool { get }

    /// Whether upstream is known to be completely unresponsive at present, so that waiting for it is pointless.
    var isSilent: Bool { get }

    /// When upstream has last ended a silence.
    var lastRecovery: ContinuousClock.Instant? { get }

    /// Returns once upstream is silent, for a client that has been waiting since `start`.
    /// - Throws: if the task is cancelled.
    func waitForSilence(since start: ContinuousClock.Instant) async throws

    var revalidation: NamePlan.Revalidation { get }

    /// Whether a peer's content is served in place of uncached content once upstream has exceeded `NamePlan.waitLimit`.
    var takesStatementsWhenSlow: Bool { get }

    /// Returns how long a cached entry stays valid.
    func lifetime(of cached: Reference) -> NamePlan.Lifetime

    /// Returns the identity to use for upstream requests.
    func requester() async -> UpstreamIdentity

    /// Returns the identity with which to retry after a request as `requester` failed, or nil for no retry.
    func requester(after failure: FetchFailure, to requester: UpstreamIdentity) -> UpstreamIdentity?

    /// Fetches the resource from upstream, or first from peers if it is verifiable. The result is verified
    /// but not yet stored.
    /// - Parameter cached: the content cached under the name, whatever its visibility.
    func fetch(as requester: UpstreamIdentity, over cached: NamedContent?) async throws(FetchFailure)
        -> NamedContent

    /// Returns what an upstream failure implies about the resource.
    func verdict(of failure: FetchFailure) -> NamePlan.Verdict

    var audience: NamePlan.Audience { get }

    /// See `NamePlan.clientMayLogIn`.
    var clientMayLogIn: Bool { get }

    /// Returns whether upstream, which has just refused a request, evidently has an incident in which it refuses all
    /// anonymous requests, although it has served this resource or related ones to everybody.
    func refusesEverybody(whileCached cached: Reference?) async -> Bool

    /// Called after fetched or revalidated content has been stored.
    /// - Parameter requester: the identity that upstream served; nil if the content came from peers'
    ///   statements.
    func stored(_ content: NamedContent, as requester: UpstreamIdentity?)

    /// Called when upstream no longer has the resource.
    /// - Parameter cached: the content that upstream returned earlier, as visible to `requester`.
    /// - Returns: a warning if `cached` is to be served anyway.
    func gone(_ cached: NamedContent, for requester: UpstreamIdentity) async -> String?

    /// Returns a response that keeps other cached content usable, although upstream no longer has the resource.
    func retained() async -> NamedContent?

    // MARK: while the upstream is unreachable

    /// Returns `cached`, supplemented from other cached content.
    func completed(_ cached: NamedContent?) async -> NamedContent?

    /// Returns a "not found" response if other cached content proves that the resource does not exist.
    func inferredNotFound() async -> UpstreamErrorResponse?

    /// A function that merges lists into the entries that at least two of them share, or returns nil if there
    /// are none. Nil if the resource is not a list.
    var sharing: (([[UInt8]]) -> [UInt8]?)? { get }
}

extension NamedResource {
    package var isLongUnreachable: Bool { false }
    package var revalidation: NamePlan.Revalidation { .whenExpired }
    package var takesStatementsWhenSlow: Bool { false }
    package var audience: NamePlan.Audience { .client }
    package var clientMayLogIn: Bool { false }
    package func refusesEverybody(whileCached cached: Reference?) async -> Bool { false }
    package func inferredNotFound() async -> UpstreamErrorResponse? { nil }
    package func requester(after failure: FetchFailure, to requester: UpstreamIdentity) -> UpstreamIdentity? {
        nil
    }
    package func stored(_ content: NamedContent, as requester: UpstreamIdentity?) {}
    package func gone(_ cached: NamedContent, for requester: UpstreamIdentity) async -> String? { nil }
    package func retained() async -> NamedContent? { nil }
    package func completed(_ cached: NamedContent?) async -> NamedContent? { cached }
    package var sharing: (([[UInt8]]) -> [UInt8]?)? { nil }
}

import ChunkStore
import PullThrough
import Support
import Upstream

/// A tag or a branch at a `NameServer`. Its content is the number of its version.
struct SimulatedName: NamedResource {
    /// A planted defect, which the invariants must catch.
    enum Mistake: String, CaseIterable {
        /// A client waits three seconds at most.
        case impatient
        /// Nothing notices a silence.
        case deaf
        /// A refusal counts as an outage.
        case stubborn
        /// The round trip of a new link is not measured.
        case shortsighted
    }

    let name: ReferenceName
    let pool: UpstreamPool
    let clock: StoreClock
    let isBranch: Bool
    let mistake: Mistake?
    private let server = Upstream(base: UpstreamURL(origin: NameServer.origin, path: "/"))

    var upstream: String { server.name }
    var isMutable: Bool { true }
    var isUnreachable: Bool { !pool.health(of: server).admitsRequests }
    var isSilent: Bool { pool.areSilent([server]) }
    var lastRecovery: ContinuousClock.Instant? { pool.lastRecovery(of: [server]) }
    var revalidation: NamePlan.Revalidation { isBranch ? .whenExpired : .everyRequest }

    func waitForSilence(since start: ContinuousClock.Instant) async throws {
        if mistake == .deaf { try await OneShot<Void>().value() }
        try await pool.waitForSilence(of: [server], since: start)
    }

    func lifetime(of cached: Reference) -> NamePlan.Lifetime { .limited(freshFor: .zero) }
    func requester() async -> UpstreamIdentity { .anonymous }

    func fetch(as requester: UpstreamIdentity, over cached: NamedContent?) async throws(FetchFailure)
        -> NamedContent
    {
        let bytes = try await get("name")
        let digest = Digest(of: bytes)
        if !isBranch, digest != cached?.reference.digest { _ = try await get("content") }
        let reference = Reference(
            name: name, digest: digest, size: Int64(bytes.count), learned: clock.now, checked: clock.now,
            origin: .upstream(upstream), verified: .notApplicable, access: .public)
        return NamedContent(bytes, as: reference, from: .upstream)
    }

    func verdict(of failure: FetchFailure) -> NamePlan.Verdict {
        guard case .upstream(.refused(let response)) = failure else { return .none }
        if response.status == 429 { return .undelivered(.rateLimit) }
        return response.status == 401 && mistake != .stubborn ? .refused : .none
    }

    private func get(_ path: String) async throws(FetchFailure) -> [UInt8] {
        var request = UpstreamRequest(server.base.appending(path), limit: 100)
        request.failsFast = isBranch
        do { return try await pool.whole(request, from: server).bytes } catch { throw .upstream(error) }
    }
}

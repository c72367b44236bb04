import ChunkStore
import HTTPFront
import OCIClient
import PullThrough
import RegistryCore
import Support
import Upstream

/// A repository's list of tags or referrers. It is mutable, and is merged with cached content while the
/// registry is unreachable.
struct RepositoryList: RegistryResource {
    /// A list as returned by a registry.
    typealias Given = (bytes: [UInt8], access: Visibility, origin: Origin)

    /// The maximum size, in bytes, of a list accepted from peers.
    static let statedAtMost: Int64 = 64 << 20

    let name: ReferenceName
    let contentType: String
    let admitted: AdmittedRequest
    let access: RepositoryAccess
    let incident: DockerHubIncident
    let source: any RegistrySource
    let clock: StoreClock
    let freshFor: Duration
    let ask: @Sendable (UpstreamIdentity) async throws(UpstreamFailure) -> Given
    /// Converts a peer's list to this node's stored format. Returns nil if the list is invalid.
    let read: @Sendable ([UInt8]) -> [UInt8]?
    /// Implements `sharing` for lists in that format.
    let shared: @Sendable ([[UInt8]]) -> [UInt8]?
    /// Merges the last list with cached content. Returns nil if nothing is known.
    let joined: @Sendable (_ last: [UInt8]?) async -> [UInt8]?

    var probe: RepositoryAccess.Probe {
        { requester async throws(UpstreamFailure) in _ = try await ask(requester) }
    }

    var isMutable: Bool { true }

    /// During an outage, even a young list is merged with the cached content.
    func lifetime(of cached: Reference) -> NamePlan.Lifetime {
        .limited(freshFor: isUnreachable || isSilent ? .zero : freshFor)
    }

    func fetch(
        as requester: UpstreamIdentity, over cached: NamedContent?
    ) async throws(FetchFailure) -> NamedContent {
        let given: Given
        do throws(UpstreamFailure) { given = try await ask(requester) } catch { throw .upstream(error) }
        access.learn(given.access, of: admitted.repository)
        return content(given, from: .upstream)
    }

    func completed(_ cached: NamedContent?) async -> NamedContent? {
        let last = try? await cached?.object.wholeBytes(atMost: .max)
        guard let bytes = await joined(last) else { return nil }
        // The merged list includes only cached content that this client may read.
        var content = content(
            (bytes, .private, cached?.reference.origin ?? .upstream(upstream)), from: .local)
        if let cached { content.reference.checked = cached.reference.checked }
        return content
    }

    var statedLimit: Int64? { Self.statedAtMost }
    var sharing: (([[UInt8]]) -> [UInt8]?)? { shared }

    func content(of statement: Reference, _ file: PeerFile) async -> NamedContent? {
        guard let bytes = read(file.bytes) else { return nil }
        let isPublic = statement.access == .public && file.metadata.access == .public
        let found = content((bytes, isPublic ? .public : .private, file.peer.origin), from: .peer)
        return await access.mayHave(found.reference, admitted, probe: probe) ? found : nil
    }

    private func content(_ given: Given, from source: Response.Source) -> NamedContent {
        let now = clock.now
        let reference = Reference(
            name: name, digest: Digest(of: given.bytes), size: Int64(given.bytes.count), learned: now,
            checked: now, origin: given.origin, contentType: contentType, access: given.access)
        return NamedContent(given.bytes, as: reference, from: source)
    }
}

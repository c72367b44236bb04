import ChunkStore
import HTTPFront
import Support

/// The complete, verified content of a small named resource, either cached or just fetched.
package struct NamedContent: Sendable {
    /// The content's reference in the store.
    package var reference: Reference
    /// Other references to the same bytes, which are stored together with the first.
    package var others: [Reference] = []
    package let object: StoredObject
    /// Where the bytes came from.
    package var source = Response.Source.local

    /// Creates a value for cached content.
    package init(_ reference: Reference, _ object: StoredObject) {
        (self.reference, self.object) = (reference, object)
    }

    /// Creates a value for content that was just fetched.
    package init(
        _ bytes: [UInt8], as reference: Reference, others: [Reference] = [], from source: Response.Source
    ) {
        (self.reference, self.others, self.source) = (reference, others, source)
        object = StoredObject(digest: reference.digest, size: reference.size, body: .bytes(bytes))
    }
}

/// The result of requesting a small named resource.
package enum NamedResult: Sendable {
    /// - Parameter stale: set if the content is not known to match what upstream has now.
    case found(NamedContent, stale: Staleness?)
    /// - Parameter isKept: whether upstream is unreachable and the failure is its last cached response.
    case failed(FetchFailure, isKept: Bool = false)
}

/// Describes content that is served after it has expired, or on the basis of peers' statements.
package struct Staleness: Sendable {
    /// The time since upstream last confirmed the content.
    package let age: Duration
    /// Why upstream cannot confirm the content now; nil while it is being revalidated in the background.
    package let outage: String?
    /// Whether the connection to upstream just failed or upstream refuses everybody, so that nothing can be fetched.
    package var isUpstreamUnusable = false

    package init(age: Duration, outage: String?) { (self.age, self.outage) = (age, outage) }

    package var seconds: Int { Int(age.components.seconds) }
}

extension FetchCoordinator {
    /// Returns the content cached under a name. Unreadable content is logged and yields nil, so that it is
    /// fetched again.
    package func content(_ name: ReferenceName) async -> NamedContent? {
        try? await readable(name)
    }

    /// Like `content`, for callers that must not mistake cached content for missing content.
    /// - Throws: `.tooManyFiles`.
    package func readable(_ name: ReferenceName) async throws(FetchFailure) -> NamedContent? {
        try await local(name).map { NamedContent($0.0, $0.1) }
    }
}

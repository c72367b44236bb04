import ObjectStorage
import PullThrough
import Upstream

/// An object in a bucket as the source of a download, which verifies it.
package struct BucketSource: BodySource {
    package static let name = "bucket"

    private let bucket: Bucket
    private let key: String
    private let hidesFailures: Bool
    private let isLost: @Sendable (_ isCorrupt: Bool) -> Void

    /// - Parameters:
    ///   - hidesFailures: whether every failure is reported as "not found".
    ///   - isLost: is called if the object is missing or corrupt.
    package init(
        _ key: String, in bucket: Bucket, hidesFailures: Bool = false,
        isLost: @escaping @Sendable (_ isCorrupt: Bool) -> Void
    ) {
        (self.bucket, self.key, self.hidesFailures, self.isLost) = (bucket, key, hidesFailures, isLost)
    }

    package var name: String { Self.name }

    package func open(from offset: Int64, to end: Int64?, validator: String?) async throws(UpstreamFailure)
        -> UpstreamResponse
    {
        do {
            return try await bucket.open(
                key, span: offset > 0 || end != nil ? .init(start: offset, end: end) : nil)
        } catch {
            if error.kind == .notFound { isLost(false) }
            guard error.kind == .notFound || hidesFailures else {
                throw .unreachable(upstream: name, reason: error.description)
            }
            throw .refused(UpstreamErrorResponse(upstream: name, status: 404))
        }
    }

    package func sentBadData() { isLost(true) }
}

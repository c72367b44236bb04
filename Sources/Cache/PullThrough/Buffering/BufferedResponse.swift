import NIOCore
import Support
import Upstream

/// An upstream response read into memory. A large body is read only as `MemoryBudget.downloads` allows.
package struct BufferedResponse: Sendable {
    package let metadata: UpstreamMetadata
    package let bytes: [UInt8]
    /// Nil for a small body.
    package let reservation: MemoryBudget.Reservation?

    /// - Parameter limit: the request's size limit in bytes. It is reserved if the response has no length.
    package init(reading answer: UpstreamResponse, limit: Int64) async throws(UpstreamFailure) {
        defer { answer.body.cancel() }
        var body = BudgetedBody(.downloads, size: min(answer.metadata.length ?? limit, limit))
        while let part = try await answer.body.next() { await body.append(part.readableBytesView) }
        (metadata, bytes, reservation) = (answer.metadata, body.bytes, body.reservation)
    }
}

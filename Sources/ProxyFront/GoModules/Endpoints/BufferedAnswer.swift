import NIOCore
import Upstream

/// An upstream's answer in memory. A large body is read only as `MemoryBudget.downloads` allows.
struct BufferedAnswer: Sendable {
    let facts: UpstreamFacts
    let bytes: [UInt8]
    /// Nil for a small body.
    let reservation: MemoryBudget.Reservation?

    /// - Parameter limit: of the request, in bytes; reserved if the answer announces no length.
    init(reading answer: UpstreamAnswer, limit: Int64) async throws(UpstreamFailure) {
        defer { answer.body.cancel() }
        var bytes: [UInt8] = []
        var reservation: MemoryBudget.Reservation?
        while let part = try await answer.body.next() {
            if reservation == nil, Int64(bytes.count + part.readableBytes) > MemoryBudget.smallInputSize {
                let size = min(answer.facts.length ?? limit, limit)
                reservation = await MemoryBudget.downloads.reserve(size)
                bytes.reserveCapacity(Int(size))
            }
            bytes.append(contentsOf: part.readableBytesView)
        }
        (self.facts, self.bytes, self.reservation) = (answer.facts, bytes, reservation)
    }
}

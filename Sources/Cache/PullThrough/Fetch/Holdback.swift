/// Limits how much of a body may be sent before it is verified. The last bytes are withheld, so that no
/// client mistakes a bad body for a complete one.
package struct Holdback: Sendable, Equatable {
    /// The number of bytes withheld. It is larger than the smallest socket buffer, so that a client notices
    /// the wait, and small enough not to delay the end of a verified body noticeably.
    package static let limit: Int64 = 16 * 1024

    /// The size of the whole body in bytes, if announced.
    package let total: Int64?

    package init(total: Int64?) { self.total = total }

    /// Returns the offset up to which bytes may be sent while verification is pending.
    /// - Parameter contiguousEnd: the end of the contiguous prefix received so far.
    package func limit(contiguousEnd: Int64) -> Int64 {
        // Without a length, upstream may end the body at any point, so any byte may be the last.
        max(0, (total ?? contiguousEnd) - Self.limit)
    }
}

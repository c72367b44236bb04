/// The progress of a long operation on the store.
package struct WorkProgress: Codable, Sendable, Equatable {
    /// The number of finished objects. `total` is nil while the total is unknown.
    package var done: Int
    package var total: Int?
    package var bytes: Int64

    package init(done: Int, total: Int?, bytes: Int64) {
        self.done = done
        self.total = total
        self.bytes = bytes
    }
}

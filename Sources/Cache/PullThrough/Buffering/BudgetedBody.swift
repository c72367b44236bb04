import Support

/// Collects a body in memory, and reserves its share of a budget once the body turns out to be large.
package struct BudgetedBody {
    private let budget: MemoryBudget
    private let size: Int64
    /// The caller must retain the reservation for as long as it uses the bytes.
    package private(set) var reservation: MemoryBudget.Reservation?
    package private(set) var bytes: [UInt8] = []

    /// - Parameter size: the announced length, or the largest possible one.
    package init(_ budget: MemoryBudget, size: Int64) { (self.budget, self.size) = (budget, size) }

    package mutating func append(_ part: some Collection<UInt8>) async {
        if reservation == nil, Int64(bytes.count + part.count) > MemoryBudget.smallInputSize {
            reservation = await budget.reserve(size)
            bytes.reserveCapacity(Int(size))
        }
        bytes.append(contentsOf: part)
    }
}

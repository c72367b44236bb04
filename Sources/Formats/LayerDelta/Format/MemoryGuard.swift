/// Ends the work on a delta before the kernel would kill the process for it.
///
/// A delta's memory depends on the content: on the largest inner stream, and on the window of a zstd layer. Each step
/// therefore asks before it allocates.
package struct MemoryGuard: Sendable {
    package static let unlimited = MemoryGuard { _ in true }

    /// Smaller steps do not ask, because the answer costs system calls.
    private static let smallestStep = 256 << 10

    private let hasRoom: @Sendable (_ bytes: Int64) -> Bool

    /// - Parameter hasRoom: returns whether the process can allocate this many more bytes.
    package init(hasRoom: @escaping @Sendable (_ bytes: Int64) -> Bool) { self.hasRoom = hasRoom }

    func require(_ bytes: Int) throws(DeltaError) {
        guard bytes < Self.smallestStep || hasRoom(Int64(bytes)) else { throw .noMemory }
    }
}

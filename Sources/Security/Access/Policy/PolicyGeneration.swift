import Glibc

/// The state on which requirements depend. Content that has met them continues to do so until this value changes.
package struct PolicyGeneration: Equatable, Sendable {
    package protocol Source: AnyObject, Sendable {
        /// Called on the event loop.
        var generation: PolicyGeneration { get }
    }

    /// Exceptions expire at midnight, and remembered signatures after an hour.
    private let period = time(nil) / 600
    private let database: Int

    /// - Parameter database: the number of times that the vulnerability database was replaced.
    package init(database: Int) { self.database = database }
}

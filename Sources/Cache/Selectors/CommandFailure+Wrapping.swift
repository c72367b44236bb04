import Support

extension CommandFailure {
    /// Returns the result of `parse`, or throws the description of its error with this status.
    static func wrapping<T>(_ status: Status, _ parse: () throws -> T) throws(CommandFailure) -> T {
        do { return try parse() } catch { throw CommandFailure(status, "\(error)") }
    }
}

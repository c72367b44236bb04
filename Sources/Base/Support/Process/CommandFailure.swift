/// A failure that is reported to the operator: its category, and a one-line message with the remedy.
package struct CommandFailure: Error, Equatable, CustomStringConvertible {
    package enum Status: CaseIterable, Sendable {
        /// Part of the work failed; the preceding output has the details.
        case incomplete
        /// The arguments are invalid.
        case usage
        /// The input data is invalid.
        case badData
        /// An input file is missing or unreadable.
        case noInput
        /// A service is unreachable, or a required resource is in use.
        case unavailable
        /// An internal error.
        case software
        case cannotCreate
        case inputOutput
        case noPermission
        /// The configuration is invalid.
        case configuration
        /// The data on disk is not a store, or was written by a newer version.
        case unusableStore
    }

    package var status: Status
    package var message: String

    package init(_ status: Status, _ message: String) {
        self.status = status
        self.message = message
    }

    package var description: String { message }
}

extension CommandFailure {
    /// Creates the failure for an input file that cannot be read.
    package init(_ error: TextFileError) {
        if case .unreadable = error {
            self.init(.noInput, "\(error)")
        } else {
            self.init(.badData, "\(error)")
        }
    }
}

extension Problem {
    /// How much a problem matters. The cases are in ascending order.
    package enum Severity: String, Sendable, Codable, CaseIterable, Comparable {
        /// Something happened and is over, such as a corrupt layer that was discarded. It is listed until it is acknowledged.
        case event
        /// Everything works, but an operator should know. It changes no state of a site and no exit status.
        case warning
        /// Something does not work.
        case error
        /// An error that must not go unnoticed even if it ends by itself, so its start also raises an alarm.
        case critical
        /// The node cannot serve, and is not ready.
        case fatal

        package static func < (left: Severity, right: Severity) -> Bool { left.rank < right.rank }

        private var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }
}

import Support

/// The settings by which a hosted registry deletes images automatically (docs/hosting/hosting.md).
package struct RetentionPolicy: Sendable, Equatable {
    /// Says which of the matching tags are kept. A tag is kept if it meets any one condition.
    package struct Rule: Sendable, Equatable {
        /// Patterns of repository names, without the registry.
        package var repositories = [TextPattern("*")]
        package var tags = [TextPattern("*")]
        /// The number of most recently pushed tags to keep in each repository.
        package var keepLast: Int?
        package var keepPushedWithin: Duration?
        package var keepPulledWithin: Duration?

        package init() {}
    }

    package var rules: [Rule] = []
    /// How long an unreferenced manifest is kept after it became unreferenced and after its last pull; nil means forever.
    package var expireUntagged: Duration?

    package init() {}

    /// Whether a period looks like a number of months that was written with the unit of minutes.
    package static func mayMeanMonths(_ period: Duration?) -> Bool {
        guard let seconds = period?.components.seconds else { return false }
        return seconds < 3600 && seconds.isMultiple(of: 60)
    }

    package var mayMeanMonths: Bool {
        ([expireUntagged] + rules.flatMap { [$0.keepPushedWithin, $0.keepPulledWithin] }).contains(
            where: Self.mayMeanMonths)
    }

    /// Whether the policy never deletes anything.
    package var isEmpty: Bool { rules.isEmpty && expireUntagged == nil }
}

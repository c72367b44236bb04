import Support

/// The settings by which a hosted registry deletes images automatically (docs/retention.md).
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

    /// Whether the policy never deletes anything.
    package var isEmpty: Bool { rules.isEmpty && expireUntagged == nil }
}

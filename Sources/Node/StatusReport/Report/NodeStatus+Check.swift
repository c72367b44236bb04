extension NodeStatus {
    /// The state of something that the node depends on, such as a provider's keys or a bucket.
    package struct Check: Sendable, Codable, Equatable {
        /// The name of the check that is present while hosted images fill the store.
        package static let hostedSpace = "hosted space"

        package var name: String
        /// Never names content.
        package var summary: String
        /// Repeats the problems of the source `.check(name)`.
        package var problem: String?

        package init(name: String, summary: String, problem: String? = nil) {
            self.name = name
            self.summary = summary
            self.problem = problem
        }
    }
}

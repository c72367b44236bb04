extension NodeStatus {
    /// The state of something that the node depends on, such as a provider's keys or a bucket.
    package struct Check: Sendable, Codable, Equatable {
        /// The name of the check that is present while hosted images fill the store.
        package static let hostedSpace = "hosted space"

        package var name: String
        /// Never names content.
        package var summary: String
        package var problem: String?

        package init(name: String, summary: String, problem: String?) {
            (self.name, self.summary, self.problem) = (name, summary, problem)
        }
    }
}

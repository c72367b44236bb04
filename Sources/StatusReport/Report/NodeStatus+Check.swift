extension NodeStatus {
    /// The state of something that the node depends on, such as a provider's keys or a bucket.
    package struct Check: Sendable, Codable, Equatable {
        package var name: String
        /// Never names content.
        package var summary: String
        package var problem: String?

        package init(name: String, summary: String, problem: String?) {
            (self.name, self.summary, self.problem) = (name, summary, problem)
        }
    }
}

import NodeConfig

extension NodeConfiguration {
    /// Returns the configuration with the names that the node has stored, or without them if the command
    /// cannot read them.
    package func withStoredNames() -> NodeConfiguration {
        var configuration = self
        let known = try? IdentityFiles(DataDirectory(node.dataDirectory)).loadNames()
        configuration.inherited = (known ?? LearnedNames()).table(for: self)
        return configuration
    }
}

/// The parts of the node's status that concern hosted content.
package struct HostedReport: Sendable {
    /// Nil if the node hosts nothing.
    package var hosted: HostedStatus?
    package var registries: [String: NodeStatus.Registry.HostingStatus] = [:]
    package var modules: NodeStatus.Modules?

    package init(hosted: HostedStatus? = nil) { self.hosted = hosted }
}

import ClientConfig
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeRuntime
import OCI
import Routing
import Selectors
import Support

extension NodeConfiguration {
    /// Returns the configuration with the names that a running node has just checked with its parents. It is
    /// unchanged if the node does not respond.
    /// - Parameter subjects: the command-line arguments.
    func withNames(of client: NodeClient, for subjects: [String]) async -> NodeConfiguration {
        let segments = subjects.compactMap { subject -> RegistryHost? in
            guard case .image(let text) = ContentSelector(subject, registries: []), text.contains("/") else {
                return nil
            }
            return try? RegistryHost(text.prefix { $0 != "/" })
        }
        let fields = Set(segments.filter(\.isShort)).map { "image=\($0)" }.sorted()
        let query = fields.prefix(NamesResponder.segmentLimit).joined(separator: "&")
        guard let answer = try? await client.get(NameTable.path + (query.isEmpty ? "" : "?\(query)")),
            answer.status == 200, let table = try? NameTable(parsing: answer.body)
        else { return self }
        var configuration = self
        configuration.inherited = table
        return configuration
    }

    /// Makes a newly enrolled node fetch the head office's names if it has not stored them yet, and a node
    /// that has just got its first module store that.
    /// - Throws: `CommandFailure.unavailable` if they are still unknown.
    func withHeadOfficeNames() async throws(CommandFailure) -> NodeConfiguration {
        guard lacksHeadOfficeNames || awaitsFirstModule else { return self }
        if let client = try? NodeClient.forNode(of: self) { _ = await withNames(of: client, for: []) }
        let configuration = withStoredNames()
        try configuration.checkHeadOfficeNames()
        return configuration
    }

    /// Calls `withNames` on the node of this configuration, if that node has parents.
    func withCurrentNames(for subjects: [String]) async -> NodeConfiguration {
        guard !upstream.parents.isEmpty, let client = try? NodeClient.forNode(of: self) else { return self }
        return await withNames(of: client, for: subjects)
    }
}

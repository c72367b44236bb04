import NodeConfig
import OCI
import Routing
import Support

// The first and the last step of a setup script (docs/clients.md).

extension MirrorSettings {
    /// Returns the commands that end the script unless it may and can write the clients' files.
    /// - Parameter client: nil for all installed clients.
    func preflight(for client: ContainerClient?) -> String {
        func require(_ paths: [String]) -> String {
            (["require_writable"] + paths.map { ShellText.argument($0) }).joined(separator: " ") + "\n"
        }
        var common = "require_unmanaged\n"
        if writesOnlySettings { common += "require_no_services\n" }
        if let authority { common += require([authority.path]) }
        if let client { return common + require(paths(of: client)) }
        let conditional = ContainerClient.allCases.map {
            "! is_installed \($0.rawValue)\(site == nil ? "" : " site") || \(require(paths(of: $0)))"
        }
        return common + conditional.joined()
    }

    private func paths(of client: ContainerClient) -> [String] {
        // The script reports settings that a client does not support when it gets to that client.
        let files = ((try? self.files(for: client)) ?? []) + ownHosts(for: client)
        return files.map(\.path) + authorityPlaces(for: client).map(\.path)
    }

    /// The commands that pull the built-in image through the configured clients.
    var finalCheck: String {
        let arguments = [
            site == nil ? "" : "site", caFile ?? "", hostsFolder,
            checkedRegistries.map(\.text).joined(separator: " "),
        ]
        return "check_clients \(arguments.map { ShellText.argument($0) }.joined(separator: " "))\n"
            + (site == nil ? "" : "report_check\n")
    }

    /// One registry of each kind, because docker reaches them in different ways: the head office, another private
    /// registry, Docker Hub, and another public registry.
    private var checkedRegistries: [RegistryHost] {
        let names = registries.map(\.name).filter { !$0.isShort && !$0.text.hasPrefix("[") }
        let wellKnown = Set(PublicRegistries.all.flatMap { [$0.upstream.host] + $0.upstream.aliases })
        let hosted = names.filter { site?.registryHosts.contains($0.text) == true }
        return [
            hosted.first, names.first { !wellKnown.contains($0) && !hosted.contains($0) },
            names.first { $0 == .dockerHub }, names.first { wellKnown.contains($0) && $0 != .dockerHub },
        ].compactMap(\.self)
    }
}

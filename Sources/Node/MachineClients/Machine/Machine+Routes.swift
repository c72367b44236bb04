import OCI
import Support

// Supplies the parts of the clients' routes that are not in their own settings.

extension Machine {
    /// Returns a client's routes as the last run has read them.
    func earlierRoutes(of client: MachineClient) -> [RegistryRoute] {
        (records.route?.registries?[client.rawValue] ?? []).compactMap { RegistryRoute($0) }
            .filter { facts.registries.contains($0.registry) }
    }

    /// Returns a client's routes. A registry whose settings cannot be read keeps its earlier route.
    func registryRoutes(of client: MachineClient, reading read: (RegistryHost) throws -> RegistryRoute)
        -> [RegistryRoute]
    {
        let earlier = earlierRoutes(of: client)
        return facts.registries.compactMap { registry in
            (try? read(registry)) ?? earlier.first { $0.registry == registry }
        }
    }

    /// The hosts for which root's `~/.docker/config.json` has a login. nerdctl and BuildKit send those to mirrors.
    var rootsDockerLogins: [String] {
        struct Settings: Decodable {
            struct Login: Decodable {}

            let auths: [String: Login]?
            let credHelpers: [String: String]?
        }
        guard let bytes = try? read((rootAccount?.home ?? "/root") + "/.docker/config.json"),
            let settings = try? JSONCoding.decode(Settings.self, from: bytes)
        else { return [] }
        let names = Array((settings.auths ?? [:]).keys) + Array((settings.credHelpers ?? [:]).keys)
        return names.map(ListedMirror.host)
    }
}

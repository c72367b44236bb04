import NodeConfig
import OCI

/// Gives dockerd the mirror: for every registry if it reads `hosts.toml`, and otherwise for Docker Hub.
struct DockerSetup {
    private static let wellKnown = Set(
        PublicRegistries.all.flatMap { [$0.upstream.host] + $0.upstream.aliases })

    let machine: Machine

    var routes: [RegistryRoute] { machine.registryRoutes(of: .docker, reading: hosts.route) }

    private var hosts: HostsSetup {
        HostsSetup(machine: machine, client: .docker, directories: [MachineClient.dockerHosts])
    }

    func add(to plan: inout ClientPlan) throws(SettingsError) {
        guard let docker = machine.docker else { return }
        if docker.usesHostsFiles { return Self.addChecks(of: hosts.add(to: &plan), to: &plan) }
        // Docker's proxy has written the certificates of the other registries into the plan.
        let proxied = machine.facts.registries.filter { registry in
            plan.files.contains { $0.path.hasPrefix("\(MachineClient.dockerHosts)/\(registry)/") }
        }
        Self.addChecks(of: proxied.filter { $0 != .dockerHub }, to: &plan)
        guard machine.facts.registries.contains(.dockerHub) else { return }
        guard machine.facts.isHubDefault else {
            return plan.skip([(.dockerHub, "the node's registry.default is another registry")], for: "docker")
        }
        if let reason = machine.routes.obstacle(for: .docker, on: try hosts.route(to: .dockerHub)) {
            return plan.skip([(.dockerHub, reason)], for: "docker")
        }
        try addHubMirror(for: docker, to: &plan)
        Self.addChecks(of: [.dockerHub], to: &plan)
    }

    private func addHubMirror(for docker: DockerDaemon, to plan: inout ClientPlan) throws(SettingsError) {
        let path = DockerDaemon.settingsPath
        _ = try machine.read(path)
        guard let settings = docker.settings else { throw SettingsError(path, "is not a JSON object") }
        // dockerd does not start if a setting is both an option and a key of its file.
        guard !docker.has(option: "--registry-mirror") else {
            throw SettingsError(
                path,
                "cannot have a mirror while dockerd has the option --registry-mirror; move that mirror into the file"
            )
        }
        if let other = docker.value(of: "--config-file"), other != path {
            throw SettingsError(
                path,
                "is not the file that dockerd reads; move \(other) there, and remove the option --config-file"
            )
        }
        let key = ["registry-mirrors"]
        let list = settings.value(at: key) ?? "null"
        guard list == "null" || list.hasPrefix("[") else {
            throw SettingsError(path, "has a value of registry-mirrors that is not a list")
        }
        let mirror = "\(machine.mirror)"
        guard !settings.strings(at: key).contains(where: [mirror, mirror + "/"].contains) else { return }
        plan.edit(path, .jsonItem(path: key, item: mirror), for: .docker)
    }

    /// Checks one private and one public registry, because the node reaches them in different ways.
    private static func addChecks(of registries: [RegistryHost], to plan: inout ClientPlan) {
        let chosen = [
            registries.first { !wellKnown.contains($0) }, registries.first(where: wellKnown.contains),
        ]
        plan.checks += chosen.compactMap(\.self).map { .init(tool: .docker, client: .docker, registry: $0) }
    }
}

import ContainerdConfig
import NodeConfig
import OCI
import Support

/// Gives a buildkitd that runs as a daemon of its own the mirror. The builder inside dockerd uses docker's settings.
struct BuildKitSetup {
    static let path = "/etc/buildkit/buildkitd.toml"

    let machine: Machine

    /// The registries without mirrors of their own, which are the only ones that get the node.
    var routes: [RegistryRoute] {
        let tables =
            (try? TOMLNode(machine.text(Self.path) ?? "", in: Self.path))?["registry"]?.members ?? [:]
        return machine.facts.registries.filter { tables[$0.text]?["mirrors"] == nil }.map(RegistryRoute.init)
    }

    func add(to plan: inout ClientPlan) throws(SettingsError) {
        let present = try machine.text(Self.path) ?? ""
        let tables = try TOMLNode(present, in: Self.path)["registry"]?.members ?? [:]
        let mirror = machine.mirror.authority
        let setting = "  mirrors = [\(StringLiteral.quoted(mirror))]"
        var block: [String] = []
        var headerLines: [Int] = []
        var skipped: [(registry: RegistryHost, reason: String)] = []
        var mirrored: [RegistryHost] = []
        let admitted = plan.admit(routes, of: .buildkit, on: machine)
        for registry in machine.facts.registries {
            let table = tables[registry.text]
            guard table?["mirrors"] == nil else {
                skipped.append(
                    (
                        registry,
                        "\(Self.path) lists its mirrors; if the node uses the same ones, put \(mirror) before them"
                    ))
                continue
            }
            guard admitted.contains(registry) else { continue }
            mirrored.append(registry)
            if let line = table?.line {
                headerLines.append(line)
            } else {
                block += ["[registry.\(StringLiteral.quoted(registry.text))]", setting]
            }
        }
        if tables[mirror] == nil { block += ["[registry.\(StringLiteral.quoted(mirror))]", "  http = true"] }
        var text = MarkedText.inserting(block, into: present)
        for line in headerLines.sorted(by: >) { text = MarkedText.inserting([setting], into: text, at: line) }
        let result = (try? TOMLNode(text, in: Self.path))?["registry"]?.members ?? [:]
        guard mirrored.allSatisfy({ result[$0.text]?["mirrors"]?.stringValues == [mirror] }) else {
            throw SettingsError(Self.path, "does not list its registries as [registry.\"NAME\"] tables")
        }
        plan.edit(Self.path, .marked(text), for: .buildkit)
        plan.skip(skipped, for: "buildkit")
    }
}

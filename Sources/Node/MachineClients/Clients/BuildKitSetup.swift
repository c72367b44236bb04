import ContainerdConfig
import NodeConfig
import OCI
import Support
import Upstream

/// Gives a buildkitd that runs as a daemon of its own the mirror. The builder inside dockerd uses docker's settings.
struct BuildKitSetup {
    static let path = MachineClient.buildKitConfig

    let machine: Machine

    var routes: [RegistryRoute] {
        guard let tables = try? Self.tables(in: machine.text(Self.path) ?? "") else {
            return machine.earlierRoutes(of: .buildkit)
        }
        let logins = machine.rootsDockerLogins
        return machine.facts.registries.map { registry in
            let mirrors = (tables[registry.text]?["mirrors"]?.stringValues ?? []).map { entry in
                let location = entry.firstRange(of: "://").map { String(entry[$0.upperBound...]) } ?? entry
                let table = tables[ListedMirror.host(of: location)]
                let isInsecure = table?["insecure"]?.isTrue == true
                let isPlain = entry.hasPrefix("http://") || table?["http"]?.isTrue == true && !isInsecure
                return ListedMirror(
                    url: ListedMirror.url(of: location, scheme: isPlain ? .http : .https),
                    skipsVerification: isInsecure,
                    isSpecial: table?["keypair"] != nil || table?["tlsconfigdir"] != nil,
                    authorityFiles: table?["ca"]?.stringValues ?? [])
            }
            var route = RegistryRoute(
                to: registry, mirrors: mirrors,
                authorityFiles: tables[registry.text]?["ca"]?.stringValues ?? [],
                isNode: machine.isNode)
            route.note(logins: logins)
            return route
        }
    }

    func add(to plan: inout ClientPlan) throws(SettingsError) {
        let present = try machine.text(Self.path) ?? ""
        let tables = try Self.tables(in: present)
        let mirror = machine.mirror.authority
        let setting = "  mirrors = [\(StringLiteral.quoted(mirror))]"
        func own(_ registry: RegistryHost) -> [String] {
            tables[registry.text]?["mirrors"]?.stringValues ?? []
        }
        func line(_ registry: RegistryHost) -> Int? {
            tables[registry.text].flatMap { $0["mirrors"]?.line ?? $0.line }
        }

        let due = plan.admit(routes, of: .buildkit, on: machine).filter { !own($0).contains(mirror) }
        guard !due.isEmpty else { return }
        var block = due.filter { line($0) == nil }.flatMap {
            ["[registry.\(StringLiteral.quoted($0.text))]", setting]
        }
        if tables[mirror] == nil { block += ["[registry.\(StringLiteral.quoted(mirror))]", "  http = true"] }
        var file = MarkedText.file(present)
        file.insert(block, at: nil)
        // An edit moves only the lines below it.
        for registry in due.sorted(by: { line($0) ?? 0 > line($1) ?? 0 }) {
            guard let line = line(registry) else { continue }
            if tables[registry.text]?["mirrors"] == nil {
                file.insert([setting], at: line)
            } else {
                file.prepend(StringLiteral.quoted(mirror) + ",", toArrayAt: line - 1)
            }
        }
        let text = String(decoding: file.bytes, as: UTF8.self)
        let result = (try? Self.tables(in: text)) ?? [:]
        guard due.allSatisfy({ result[$0.text]?["mirrors"]?.stringValues == [mirror] + own($0) }) else {
            throw SettingsError(Self.path, "does not list its registries as [registry.\"NAME\"] tables")
        }
        plan.edit(Self.path, .marked(text), for: .buildkit)
    }

    private static func tables(in text: String) throws(SettingsError) -> [String: TOMLNode] {
        try TOMLNode(text, in: path)["registry"]?.members ?? [:]
    }
}

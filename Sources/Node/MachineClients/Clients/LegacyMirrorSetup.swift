import ContainerdConfig
import NodeConfig
import OCI
import Support

/// Gives containerd's CRI plugin the mirror through `registry.mirrors`. containerd rejects `config_path` beside that older
/// setting, and a move to `hosts.toml` files would give the user's mirrors to nerdctl too.
struct LegacyMirrorSetup {
    /// The mirror's URL for a registry.
    let url: (RegistryHost) -> String
    let path: String
    /// The name of the CRI plugin in that file.
    let plugin: String
    let settings: LegacyMirrors

    /// Returns the text of the file with the mirror before the user's endpoints.
    func adding(_ registries: [RegistryHost], to present: String) throws(SettingsError) -> String {
        var text = present
        // One parse serves for all registries, because an edit moves only the lines below it.
        let tables = try mirrors(in: present)
        func line(_ registry: RegistryHost) -> Int? {
            tables[registry.text].flatMap { $0["endpoint"]?.line ?? $0.line }
        }
        let due = registries.filter { settings.endpoints(for: $0.text).first != url($0) }
        for registry in due.sorted(by: { line($0) ?? 0 > line($1) ?? 0 }) {
            if let table = tables[registry.text] { text = prepending(url(registry), to: table, in: text) }
        }
        let newTables = due.filter { tables[$0.text] == nil }.flatMap { registry in
            let names = [plugin, registry.text].map(StringLiteral.quoted)
            return ["[plugins.\(names[0]).registry.mirrors.\(names[1])]", setting(endpoints(for: registry))]
        }
        if !newTables.isEmpty { text = MarkedText.inserting(newTables, into: text) }

        var expected = tables.mapValues { $0["endpoint"]?.stringValues ?? [] }
        for registry in due { expected[registry.text] = endpoints(for: registry) }
        guard (try? mirrors(in: text))?.mapValues({ $0["endpoint"]?.stringValues ?? [] }) == expected else {
            throw SettingsError(
                path,
                "cannot be edited; give each entry of registry.mirrors a [table] with a line endpoint = [...]"
            )
        }
        return text
    }

    /// A registry's own entry turns the entry `*` off, so it repeats those endpoints.
    private func endpoints(for registry: RegistryHost) -> [String] {
        [url(registry)] + settings.endpoints(for: registry.text)
    }

    private func mirrors(in text: String) throws(SettingsError) -> [String: TOMLNode] {
        try TOMLNode(text, in: path)["plugins"]?[plugin]?["registry"]?["mirrors"]?.members ?? [:]
    }

    private func setting(_ endpoints: [String]) -> String { "  endpoint = \(HostsEditor.list(endpoints))" }

    /// The caller checks the result.
    private func prepending(_ url: String, to table: TOMLNode, in text: String) -> String {
        guard let number = table["endpoint"]?.line else {
            return MarkedText.inserting([setting([url])], into: text, at: table.line)
        }
        var file = MarkedText.file(text)
        file.prepend(StringLiteral.quoted(url) + ",", toArrayAt: number - 1)
        return String(decoding: file.bytes, as: UTF8.self)
    }
}

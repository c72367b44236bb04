import ContainerdConfig
import OCI
import Support
import Workloads

/// Gives K3s or RKE2 the mirror through `registries.yaml`.
struct RancherSetup {
    let machine: Machine
    let client: MachineClient

    private var path: String { client.rancherRegistries }

    var routes: [RegistryRoute] {
        let root: YAMLNode?
        do throws(SettingsError) { root = try YAMLNode.root(of: machine.text(path) ?? "", in: path) } catch {
            return machine.earlierRoutes(of: client)
        }
        guard root?[merged: "mirrors"]?[merged: "*"] == nil else { return [] }
        let configs = root?[merged: "configs"]
        func tls(_ key: String, of host: String) -> String? {
            configs?[merged: host]?[merged: "tls"]?[merged: key]?.scalar.flatMap { $0.isEmpty ? nil : $0 }
        }
        return machine.facts.registries.map { registry in
            let rewrites = root?[merged: "mirrors"]?[merged: registry.text]?[merged: "rewrite"] != nil
            let mirrors = Self.endpoints(of: registry, in: root).map { endpoint in
                let url = endpoint.contains("://") ? endpoint : "https://" + endpoint
                let host = url.split(separator: "/").dropFirst().first.map(String.init) ?? url
                return ListedMirror(
                    url: url, skipsVerification: tls("insecure_skip_verify", of: host) == "true",
                    isSpecial: tls("cert_file", of: host) != nil,
                    authorityFiles: tls("ca_file", of: host).map { [$0] } ?? [])
            }
            var route = RegistryRoute(
                to: registry, mirrors: mirrors,
                authorityFiles: tls("ca_file", of: registry.text).map { [$0] } ?? [],
                isNode: machine.isNode)
            if rewrites { route.limitation = "\(path) rewrites its names" }
            route.note(
                logins: (configs?.mergedEntries ?? []).filter { $0.value[merged: "auth"] != nil }.map(\.key))
            return route
        }
    }

    func add(to plan: inout ClientPlan) throws(SettingsError) {
        let present = try machine.text(path) ?? ""
        let root = try YAMLNode.root(of: present, in: path)
        let mirrors = root?[merged: "mirrors"]
        guard mirrors?[merged: "*"] == nil, root?[merged: "configs"]?[merged: "*"] == nil else {
            throw SettingsError(
                path, "has an entry \"*\", which entries for single registries would turn off")
        }
        var added: [RegistryHost] = []
        var extended: [RegistryHost] = []
        var skipped: [(registry: RegistryHost, reason: String)] = []
        for registry in plan.admit(routes, of: client, on: machine) {
            if let entry = mirrors?[merged: registry.text] {
                let own = Self.endpoints(of: registry, in: root)
                if own.contains("\(machine.mirror)") { continue }
                if entry[merged: "rewrite"] == nil, prepending(to: [registry], in: present) != nil {
                    extended.append(registry)
                } else {
                    skipped.append(
                        (registry, "\(path) cannot be edited; put \(machine.mirror) before its endpoints"))
                }
            } else if let file = try ownFile(for: registry) {
                skipped.append((registry, "\(client.rawValue) would delete or ignore \(file)"))
            } else {
                added.append(registry)
            }
        }
        plan.skip(skipped, for: client.rawValue)
        let base = prepending(to: extended, in: present) ?? present
        guard !added.isEmpty else {
            if !extended.isEmpty { plan.edit(path, .marked(base), for: client) }
            return
        }
        let baseRoot = try YAMLNode.root(of: base, in: path)
        let text = inserting(added, into: base, mirrors: baseRoot?[merged: "mirrors"])
        let result = try? YAMLNode.root(of: text, in: path)
        let before = Self.settings(in: baseRoot)
        let after = Self.settings(in: result)
        let hasMirrors = added.allSatisfy { result?[merged: "mirrors"]?[merged: $0.text] != nil }
        guard hasMirrors, after.isSuperset(of: before), after.count == before.count + added.count else {
            throw SettingsError(path, "does not list its mirrors in YAML's block style")
        }
        plan.edit(path, .marked(text), for: client)
    }

    private static func endpoints(of registry: RegistryHost, in root: YAMLNode?) -> [String] {
        (list(of: registry, in: root)?.sequence ?? []).compactMap(\.scalar)
    }

    private static func list(of registry: RegistryHost, in root: YAMLNode?) -> YAMLNode? {
        root?[merged: "mirrors"]?[merged: registry.text]?[merged: "endpoint"]
    }

    /// Returns the text with the mirror before the registries' own endpoints, or nil if that would change anything else.
    private func prepending(to registries: [RegistryHost], in present: String) -> String? {
        let root = try? YAMLNode.root(of: present, in: path)
        let endpoint = StringLiteral.quoted("\(machine.mirror)")
        let lines = MarkedText.lines(of: present.utf8)
        var file = MarkedText.file(present)
        for number in registries.compactMap({ Self.list(of: $0, in: root)?.line }).sorted(by: >) {
            let line = lines.dropFirst(number - 1).first ?? ""
            let indentation = line.prefix { $0 == " " }
            if line.dropFirst(indentation.count).hasPrefix("-") {
                file.insert(["\(indentation)- \(endpoint)"], at: number - 1)
            } else {
                file.prepend(endpoint + ",", toArrayAt: number - 1)
            }
        }
        let text = String(decoding: file.bytes, as: UTF8.self)
        let result = try? YAMLNode.root(of: text, in: path)
        let isExtended = registries.allSatisfy {
            Self.endpoints(of: $0, in: result) == ["\(machine.mirror)"] + Self.endpoints(of: $0, in: root)
        }
        let changed = Self.settings(in: result).subtracting(Self.settings(in: root))
        return isExtended && changed.count == registries.count ? text : nil
    }

    private func inserting(_ registries: [RegistryHost], into present: String, mirrors: YAMLNode?) -> String {
        func entries(indentation: some StringProtocol) -> [String] {
            let endpoint = StringLiteral.quoted("\(machine.mirror)")
            return registries.flatMap {
                [
                    "\(indentation)\(StringLiteral.quoted($0.text)):",
                    "\(indentation)  endpoint: [\(endpoint)]",
                ]
            }
        }
        guard let mirrors else {
            return MarkedText.inserting(["mirrors:"] + entries(indentation: "  "), into: present)
        }
        // A mapping begins at its first key, and an empty value on the line of its own key.
        guard mirrors.mapping != nil else {
            return MarkedText.inserting(entries(indentation: "  "), into: present, at: mirrors.line)
        }
        let firstEntry = MarkedText.lines(of: present.utf8).dropFirst(mirrors.line - 1).first ?? ""
        return MarkedText.inserting(
            entries(indentation: firstEntry.prefix { $0 == " " }), into: present, at: mirrors.line - 1)
    }

    /// Returns each mirror and each other section as text, to compare two versions of the file.
    private static func settings(in root: YAMLNode?) -> Set<String> {
        let sections = (root?.mergedEntries ?? []).filter { $0.key != "mirrors" }
        let mirrors = root?[merged: "mirrors"]?.mergedEntries ?? []
        return Set(
            sections.map { "\($0.key): \($0.value.flowText)" }
                + mirrors.map { "mirrors.\($0.key): \($0.value.flowText)" })
    }

    /// K3s deletes the directory of each registry in its file, and then ignores `_default` for that registry.
    private func ownFile(for registry: RegistryHost) throws(SettingsError) -> String? {
        for name in [registry.text, "_default"] {
            let directory = "/var/lib/rancher/\(client.rawValue)/agent/etc/containerd/certs.d/\(name)"
            for file in try machine.names(in: directory) {
                let path = "\(directory)/\(file)"
                if file.hasSuffix(".crt") || file.hasSuffix(".cert") { return path }
                if file == "hosts.toml", try machine.text(path)?.hasPrefix("# File generated by ") == false {
                    return path
                }
            }
        }
        return nil
    }
}

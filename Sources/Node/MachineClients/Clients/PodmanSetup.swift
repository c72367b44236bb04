import ClientConfig
import OCI
import Support

/// Gives podman, buildah, skopeo and CRI-O the mirror through a drop-in file. A user whose own settings need other
/// tables gets a drop-in file in the home, so that no user can take the machine off the node.
struct PodmanSetup {
    /// The settings that apply to the system's services, or to one user.
    private struct View {
        var tables: [RegistryTable] = []
        var signatures = SignatureSettings()
    }

    /// Sorts last, because its tables repeat those that they override.
    private static let fileName = "zz-edgenode"
    private static let systemDirectory = "/etc/containers"
    private static let vendorDirectory = "/usr/share/containers"
    private static let header = "# Written by `edgenode clients configure`. Changes are overwritten."
    private static let userFileLimit = 32

    let machine: Machine

    func add(to plan: inout ClientPlan) throws(SettingsError) {
        let system = try systemView()
        let directory = Self.systemDirectory
        var tables: [RegistryHost: RegistryTable] = [:]
        var skipped: [(registry: RegistryHost, reason: String)] = []
        for registry in machine.facts.registries {
            if let reason = obstacle(for: registry, in: system, writingTo: directory) {
                skipped.append((registry, reason))
            } else {
                tables[registry] = mirroredTable(for: registry, in: system)
            }
        }
        plan.skip(skipped, for: "podman")
        write(try withOtherPorts(tables, in: system), below: directory, as: nil, to: &plan)
        writeSignatureEntries(of: system, below: directory, as: nil, to: &plan)

        var checked = (view: system, registries: machine.facts.registries.filter { tables[$0] != nil })
        for account in machine.accounts {
            do throws(SettingsError) {
                guard let own = try add(account, system: system, systemTables: tables, to: &plan) else {
                    continue
                }
                if account.user == 0 { checked = own }
            } catch {
                plan.notes.append("the podman settings of \(account.name) were not checked, because \(error)")
            }
        }
        func accepts(_ registry: RegistryHost) -> Bool {
            checked.view.signatures.acceptsUnsigned("\(registry)/\(BuiltInImage.repository)")
        }
        guard let registry = checked.registries.first(where: accepts) ?? checked.registries.first else {
            return
        }
        plan.checks.append(
            .init(
                tool: .containers, client: .podman, registry: registry, expectsRejection: !accepts(registry)))
    }

    // MARK: the system

    private func systemView() throws(SettingsError) -> View {
        func first(_ name: String) -> String {
            machine.root.exists("\(Self.systemDirectory)/\(name)")
                ? "\(Self.systemDirectory)/\(name)" : "\(Self.vendorDirectory)/\(name)"
        }
        var paths = [first("registries.conf")]
        for directory in [Self.vendorDirectory, Self.systemDirectory] {
            paths += try machine.files(in: directory + "/registries.conf.d", suffix: ".conf")
        }
        var policies = [first("policy.json")]
        if machine.program("crio") != nil {
            policies +=
                try ["/etc/crio/policy.json"] + machine.files(in: "/etc/crio/policies", suffix: ".json")
        }
        var view = View(tables: try tables(in: paths, as: nil))
        for path in policies {
            if let bytes = try machine.read(path) { try view.signatures.addPolicy(bytes, at: path) }
        }
        try addLocations(below: Self.systemDirectory, as: nil, to: &view)
        return view
    }

    private func tables(in paths: [String], as account: Account?) throws(SettingsError) -> [RegistryTable] {
        var tables: [RegistryTable] = []
        for path in account == nil ? paths : Array(paths.prefix(Self.userFileLimit)) {
            tables += try RegistryTable.all(in: try machine.text(path, as: account) ?? "", at: path)
        }
        return tables
    }

    private func addLocations(below directory: String, as account: Account?, to view: inout View)
        throws(SettingsError)
    {
        let paths = try machine.files(in: directory + "/registries.d", suffix: ".yaml", as: account)
        for path in account == nil ? paths : Array(paths.prefix(Self.userFileLimit)) {
            try view.signatures.addLocations(try machine.text(path, as: account) ?? "", at: path)
        }
    }

    /// podman also applies the table of a host to that host with any port, and then fails on the mirror's name. A
    /// registry on another port therefore gets a table of its own, if the machine has certificates or a login for it.
    private func withOtherPorts(_ tables: [RegistryHost: RegistryTable], in view: View) throws(SettingsError)
        -> [RegistryHost: RegistryTable]
    {
        struct Logins: Decodable {
            struct Login: Decodable {}

            let auths: [String: Login]?
        }
        var names =
            try machine.names(in: Self.systemDirectory + "/certs.d")
            + machine.names(in: MachineClient.dockerHosts)
        names += machine.facts.registries.map(\.text)
        for account in machine.accounts {
            let files = [
                "/run/containers/\(account.user)/auth.json", "/run/user/\(account.user)/containers/auth.json",
                account.home + "/.config/containers/auth.json", account.home + "/.docker/config.json",
            ]
            for path in files {
                guard let bytes = try? machine.read(path, as: account),
                    let logins = try? JSONCoding.decode(Logins.self, from: bytes)
                else { continue }
                names += (logins.auths ?? [:]).keys.sorted().prefix(Self.userFileLimit).map {
                    String($0.prefix { $0 != "/" })
                }
            }
        }
        var all = tables
        for registry in names.compactMap({ try? RegistryHost($0) }) where all[registry] == nil {
            let host = RegistryHost(trusted: String(registry.text.prefix { $0 != ":" }))
            let present = RegistryTable.applying(to: registry, among: view.tables)
            if tables[host] != nil, present?.prefix != registry.text {
                all[registry] = plainTable(for: registry, in: view)
            }
        }
        return all
    }

    // MARK: users

    /// Returns the user's settings and mirrored registries, or nil if the user has no settings.
    private func add(
        _ account: Account, system: View, systemTables: [RegistryHost: RegistryTable],
        to plan: inout ClientPlan
    ) throws(SettingsError) -> (view: View, registries: [RegistryHost])? {
        let directory = account.home + "/.config/containers"
        let names = try machine.names(in: directory, as: account)
        guard !names.isEmpty else { return nil }
        // The user's main file, policy and registries.d each replace those of the system.
        let inherits = !names.contains("registries.conf")
        let dropIns = try machine.files(in: directory + "/registries.conf.d", suffix: ".conf", as: account)
        let ownTables = try tables(in: [directory + "/registries.conf"] + dropIns, as: account)
        var view = View(tables: (inherits ? system.tables : []) + ownTables, signatures: system.signatures)
        if let policy = try machine.read(directory + "/policy.json", as: account) {
            view.signatures.removePolicies()
            try view.signatures.addPolicy(policy, at: directory + "/policy.json")
        }
        if names.contains("registries.d") {
            view.signatures.removeLocations()
            try addLocations(below: directory, as: account, to: &view)
            writeSignatureEntries(of: view, below: directory, as: account, to: &plan)
        }

        var tables: [RegistryHost: RegistryTable] = [:]
        var mirrored: [RegistryHost] = []
        var skipped: [(registry: RegistryHost, reason: String)] = []
        for registry in machine.facts.registries {
            let isOverridden = ownTables.contains { $0.prefix == registry.text }
            let inherited = inherits && !isOverridden ? systemTables[registry] : nil
            if let reason = obstacle(for: registry, in: view, writingTo: directory) {
                if inherited != nil { tables[registry] = plainTable(for: registry, in: view) }
                if systemTables[registry] != nil { skipped.append((registry, reason)) }
            } else {
                let table = mirroredTable(for: registry, in: view)
                if table != inherited { tables[registry] = table }
                mirrored.append(registry)
            }
        }
        plan.skip(skipped, for: "podman of the user \(account.name)")
        write(
            inherits ? tables : try withOtherPorts(tables, in: view), below: directory, as: account, to: &plan
        )
        return (view, mirrored)
    }

    // MARK: tables

    private func obstacle(for registry: RegistryHost, in view: View, writingTo directory: String) -> String? {
        guard let table = RegistryTable.applying(to: registry, among: view.tables) else {
            return view.signatures.obstacle(for: registry)
        }
        let ownPath = Self.dropInPath(below: directory)
        let isLater = table.file.hasPrefix(MachineRoot.directory(of: ownPath) + "/") && table.file > ownPath
        if isLater, table.prefix == registry.text { return "\(table.file) overrides \(ownPath)" }
        return table.obstacle ?? view.signatures.obstacle(for: registry)
    }

    private func plainTable(for registry: RegistryHost, in view: View) -> RegistryTable {
        RegistryTable.applying(to: registry, among: view.tables)?.copy(for: registry)
            ?? RegistryTable(prefix: registry.text, location: registry.text)
    }

    private func mirroredTable(for registry: RegistryHost, in view: View) -> RegistryTable {
        var table = plainTable(for: registry, in: view)
        table.prepend(machine.mirror, for: registry)
        return table
    }

    private static func dropInPath(below directory: String) -> String {
        "\(directory)/registries.conf.d/\(fileName).conf"
    }

    private func write(
        _ tables: [RegistryHost: RegistryTable], below directory: String, as account: Account?,
        to plan: inout ClientPlan
    ) {
        guard !tables.isEmpty else { return }
        let lines = [Self.header] + tables.values.sorted { $0.prefix < $1.prefix }.flatMap(\.lines)
        plan.edit(
            Self.dropInPath(below: directory), .whole(MarkedText.text(of: lines)), for: .podman, as: account)
    }

    private func writeSignatureEntries(
        of view: View, below directory: String, as account: Account?, to plan: inout ClientPlan
    ) {
        let entries = machine.facts.registries.flatMap {
            view.signatures.entries(for: $0, behind: machine.mirror)
        }
        guard !entries.isEmpty else { return }
        let text = MarkedText.text(of: [Self.header, "docker:"] + entries)
        plan.edit("\(directory)/registries.d/\(Self.fileName).yaml", .whole(text), for: .podman, as: account)
    }
}

import ClientConfig
import OCI
import Support

/// Gives podman, buildah, skopeo and CRI-O the mirror through a drop-in file. A user whose own settings need other
/// tables gets a drop-in file in the home, so that no user can take the machine off the node.
struct PodmanSetup {
    /// The settings that apply to the system's services, or to one user.
    struct View: Codable {
        var tables: [RegistryTable] = []
        var signatures = SignatureSettings()
        /// The registries for which the machine has certificates.
        var certified: [String] = []
        /// The mirrors for which root, or the user, has logins.
        var logins: [String] = []
    }

    /// The registry from which a user's podman can pull the test image.
    struct CheckTarget: Codable {
        /// Nil if no registry has the mirror.
        let registry: String?
        let expectsRejection: Bool
    }

    /// Sorts last, because its tables repeat those that they override.
    private static let fileName = "zz-edgenode"
    private static let systemDirectory = "/etc/containers"
    private static let vendorDirectory = "/usr/share/containers"
    private static let header = "# Written by `edgenode clients configure`. Changes are overwritten."
    private static let userDirectory = "/.config/containers"
    static let userFileLimit = 32

    let machine: Machine

    /// Returns the files that edgenode may write in a home.
    static func userFiles(of account: Account) -> [String] {
        let directory = account.home + userDirectory
        return [dropInPath(below: directory), signaturesPath(below: directory)]
    }

    /// Plans the system's files.
    /// - Parameters:
    ///   - logins: the registries for which users have logins.
    ///   - rootsTarget: the result of `checkTarget` for root's own settings, if root has any.
    func add(logins: [String], rootsTarget: CheckTarget?, to plan: inout ClientPlan) throws(SettingsError) {
        let system = try systemView()
        let directory = Self.systemDirectory
        let tables = systemTables(in: system)
        let skipped = machine.facts.registries.compactMap { registry in
            obstacle(for: registry, in: system, writingTo: directory).map { (registry: registry, reason: $0) }
        }
        plan.skip(skipped, for: "podman")
        write(withOtherPorts(tables, in: system, logins: logins), below: directory, to: &plan)
        writeSignatureEntries(of: system, below: directory, to: &plan)

        let target =
            rootsTarget
            ?? checkTarget(among: machine.facts.registries.filter { tables[$0] != nil }, in: system)
        guard let registry = machine.facts.registries.first(where: { $0.text == target.registry }) else {
            return
        }
        plan.checks.append(
            .init(
                tool: .containers, client: .podman, registry: registry,
                expectsRejection: target.expectsRejection))
    }

    private func checkTarget(among registries: [RegistryHost], in view: View) -> CheckTarget {
        func accepts(_ registry: RegistryHost) -> Bool {
            view.signatures.acceptsUnsigned("\(registry)/\(BuiltInImage.repository)")
        }
        let registry = registries.first(where: accepts) ?? registries.first
        return CheckTarget(registry: registry?.text, expectsRejection: registry.map(accepts) == false)
    }

    // MARK: the system

    func systemView() throws(SettingsError) -> View {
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
        var view = View(tables: try tables(in: paths))
        for path in policies {
            if let bytes = try machine.read(path) { try view.signatures.addPolicy(bytes, at: path) }
        }
        try addLocations(from: try locationFiles(below: Self.systemDirectory), to: &view)
        view.certified =
            try machine.names(in: Self.systemDirectory + "/certs.d")
            + machine.names(in: MachineClient.dockerHosts)
        let mirrorHosts = view.tables.flatMap(\.ownMirrors).map { ListedMirror.host(of: $0.location) }
        view.logins = (machine.rootAccount.map(loginHosts) ?? []).filter(mirrorHosts.contains)
        return view
    }

    /// The routes of the system's settings, to the registries that can have a mirror.
    var routes: [RegistryRoute] {
        guard let system = try? systemView() else { return machine.earlierRoutes(of: .podman) }
        return machine.facts.registries
            .filter { settingsObstacle(for: $0, in: system, writingTo: Self.systemDirectory) == nil }
            .map { route(to: $0, in: system) }
    }

    private func route(to registry: RegistryHost, in view: View) -> RegistryRoute {
        func files(of host: String, suffix: String) -> [String] {
            let all = [Self.systemDirectory + "/certs.d", MachineClient.dockerHosts].map {
                (try? machine.files(in: "\($0)/\(host)", suffix: "")) ?? []
            }
            return (all.first { !$0.isEmpty } ?? []).filter { $0.hasSuffix(suffix) }
        }
        let mirrors = plainTable(for: registry, in: view).ownMirrors.map { mirror in
            let host = ListedMirror.host(of: mirror.location)
            return ListedMirror(
                url: ListedMirror.url(of: mirror.location), skipsVerification: mirror.isInsecure,
                isSpecial: !mirror.servesAll || !files(of: host, suffix: ".cert").isEmpty,
                authorityFiles: files(of: host, suffix: ".crt"))
        }
        var route = RegistryRoute(
            to: registry, mirrors: mirrors, authorityFiles: files(of: registry.text, suffix: ".crt"),
            isNode: machine.isNode)
        route.note(logins: view.logins)
        return route
    }

    private func systemTables(in system: View) -> [RegistryHost: RegistryTable] {
        var tables: [RegistryHost: RegistryTable] = [:]
        for registry in machine.facts.registries
        where obstacle(for: registry, in: system, writingTo: Self.systemDirectory) == nil {
            tables[registry] = mirroredTable(for: registry, in: system)
        }
        return tables
    }

    private func tables(in paths: some Sequence<String>) throws(SettingsError) -> [RegistryTable] {
        var tables: [RegistryTable] = []
        for path in paths { tables += try RegistryTable.all(in: try machine.text(path) ?? "", at: path) }
        return tables
    }

    private func locationFiles(below directory: String) throws(SettingsError) -> [String] {
        try machine.files(in: directory + "/registries.d", suffix: ".yaml")
    }

    private func addLocations(from paths: some Sequence<String>, to view: inout View) throws(SettingsError) {
        for path in paths { try view.signatures.addLocations(try machine.text(path) ?? "", at: path) }
    }

    /// podman also applies the table of a host to that host with any port, and then fails on the mirror's name. A
    /// registry on another port therefore gets a table of its own, if the machine has certificates or a login for it.
    private func withOtherPorts(_ tables: [RegistryHost: RegistryTable], in view: View, logins: [String])
        -> [RegistryHost: RegistryTable]
    {
        let names = view.certified + machine.facts.registries.map(\.text) + logins
        var all = tables
        for registry in names.compactMap({ try? RegistryHost($0) }) where all[registry] == nil {
            let host = RegistryHost(trusted: String(registry.text.prefix { $0 != ":" }))
            if tables[host] != nil,
                RegistryTable.applying(to: registry, among: view.tables)?.prefix != registry.text
            {
                all[registry] = plainTable(for: registry, in: view)
            }
        }
        return all
    }

    // MARK: users

    /// Returns the registries on particular ports for which a user has logins. Runs in the user's process.
    func logins(of account: Account) -> [String] {
        Array(loginHosts(of: account).filter { $0.contains(":") }.prefix(Self.userFileLimit))
    }

    private func loginHosts(of account: Account) -> [String] {
        struct Logins: Decodable {
            struct Login: Decodable {}

            let auths: [String: Login]?
        }
        let files = [
            "/run/containers/\(account.user)/auth.json", "/run/user/\(account.user)/containers/auth.json",
            account.home + Self.userDirectory + "/auth.json", account.home + "/.docker/config.json",
        ]
        let names = files.flatMap { path -> [String] in
            let logins = (try? machine.read(path)).flatMap { try? JSONCoding.decode(Logins.self, from: $0) }
            return (logins?.auths ?? [:]).keys.map(ListedMirror.host)
        }
        return Set(names).sorted()
    }

    /// Plans a user's files. Runs in the user's process.
    /// - Returns: the result of `checkTarget`, or nil if the user has no settings.
    func add(_ account: Account, system: View, logins: [String], to plan: inout ClientPlan)
        throws(SettingsError)
        -> CheckTarget?
    {
        let directory = account.home + Self.userDirectory
        let names = try machine.names(in: directory)
        let ownLogins = loginHosts(of: account)
        guard
            !names.isEmpty || system.tables.contains(where: { !$0.ownMirrors.isEmpty }) && !ownLogins.isEmpty
        else { return nil }
        let systemTables = systemTables(in: system)
        // The user's main file, policy and registries.d each replace those of the system.
        let inherits = !names.contains("registries.conf")
        var view = system
        view.logins = ownLogins
        if let policy = try machine.read(directory + "/policy.json") {
            view.signatures.removePolicies()
            try view.signatures.addPolicy(policy, at: directory + "/policy.json")
        }
        if names.contains("registries.d") {
            view.signatures.removeLocations()
            try addLocations(from: try locationFiles(below: directory).prefix(Self.userFileLimit), to: &view)
        }
        let dropIns = try machine.files(in: directory + "/registries.conf.d", suffix: ".conf")
        let ownTables = try tables(
            in: ([directory + "/registries.conf"] + dropIns).prefix(Self.userFileLimit))
        view.tables = (inherits ? system.tables : []) + ownTables
        if names.contains("registries.d") { writeSignatureEntries(of: view, below: directory, to: &plan) }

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
            inherits ? tables : withOtherPorts(tables, in: view, logins: logins), below: directory, to: &plan)
        return checkTarget(among: mirrored, in: view)
    }

    // MARK: tables

    private func obstacle(for registry: RegistryHost, in view: View, writingTo directory: String) -> String? {
        settingsObstacle(for: registry, in: view, writingTo: directory)
            ?? machine.routes.obstacle(for: .podman, on: route(to: registry, in: view))
    }

    private func settingsObstacle(for registry: RegistryHost, in view: View, writingTo directory: String)
        -> String?
    {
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

    private static func signaturesPath(below directory: String) -> String {
        "\(directory)/registries.d/\(fileName).yaml"
    }

    private func write(
        _ tables: [RegistryHost: RegistryTable], below directory: String,
        to plan: inout ClientPlan
    ) {
        guard !tables.isEmpty else { return }
        let lines = [Self.header] + tables.values.sorted { $0.prefix < $1.prefix }.flatMap(\.lines)
        plan.edit(
            Self.dropInPath(below: directory), .whole(MarkedText.text(of: lines)), for: .podman)
    }

    private func writeSignatureEntries(
        of view: View, below directory: String, to plan: inout ClientPlan
    ) {
        let entries = machine.facts.registries.flatMap {
            view.signatures.entries(for: $0, behind: machine.mirror)
        }
        guard !entries.isEmpty else { return }
        let text = MarkedText.text(of: [Self.header, "docker:"] + entries)
        plan.edit(Self.signaturesPath(below: directory), .whole(text), for: .podman)
    }
}

import Access
import Certificates
import Glibc
import HeadOfficeSetup
import NodeCluster
import NodeCommands
import NodeConfig
import NodeEnvironment
import Support

/// Changes an existing conf.d/setup.toml to match the options that were given. It removes nothing that sites or
/// clients may still use, such as a name or a registry.
struct SetupEdit {
    let options: SetupOptions
    let parsed: NodeConfiguration.Parsed
    var document: EditableTOML
    var tokens: SetupTokens

    private var current: NodeConfiguration { parsed.configuration }
    private var user: String {
        let table = document.tables("access.token").first {
            document.value("role", in: $0) == .string(AccessRole.deployer.name)
        }
        return options.user.given ?? table.flatMap { document.strings("name", in: $0).first }
            ?? options.user.text
    }

    /// - Parameter unshown: the hashes of the tokens that an interrupted run has generated but not shown.
    mutating func apply(replacing unshown: [String]) throws {
        try setAddress()
        if let scope = options.siteScope {
            try document.set("site_scope", to: .string(scope.rawValue), in: .init("access"))
        }
        try setTokens(replacing: unshown)
        try addHostedContent()
    }

    private mutating func setAddress() throws {
        var next = current
        next.registry.hosts = []
        let formerName = next.registryHosts.first
        if !options.name.isEmpty {
            let given = options.name.map { HostName($0)?.description ?? $0 }
            let names = given + current.https.names.map(\.description).filter { !given.contains($0) }
            next.https.names = names.compactMap { HostName($0) }
            if names != current.https.names.map(\.description) {
                try document.set("names", to: .strings(names), in: .init("tls"))
            }
        }
        if let text = options.address(over: parsed), text != current.node.listen.first?.description {
            let address: ListenAddress
            do { address = try ListenAddress(parsing: text) } catch {
                throw CommandFailure(.usage, "--listen: \(error)")
            }
            // Enrolled sites can learn the new port only through the one that they know.
            let hasSites =
                access(DataDirectory(current.node.dataDirectory).fleet + "/inventory.jsonl", F_OK) == 0
            next.node.listen = [address] + current.node.listen.filter { hasSites && $0.port != address.port }
            try document.set("listen", to: .strings(next.node.listen.map(\.description)), in: .init("node"))
            if next.node.listen.count > 1 {
                Terminal.printError(
                    "note: node.listen keeps the former port; remove it once all sites have reported")
            }
        }
        // The nodes of a cluster share the registry's name, so it does not follow the address of one of them.
        guard let name = next.registryHosts.first, name != formerName,
            current.registryHosts.first == formerName, !current.isClusterMember
        else { return }
        try document.set(
            "hosts", to: .strings([name] + current.registryHosts.filter { $0 != name }), in: .init("registry")
        )
    }

    private mutating func setTokens(replacing unshown: [String]) throws {
        for (name, role) in [(user, AccessRole.deployer), (SetupTokens.adminName, .admin)] {
            let isMissing = !current.access.settings.tokens.contains { $0.name == name }
            let isRequested = isMissing && name == options.user.given
            let table = document.tables("access.token").first {
                document.value("name", in: $0) == .string(name)
            }
            let isUnshown = table.map { document.strings("sha256", in: $0).contains(where: unshown.contains) }
            guard isRequested || tokens.isSupplied(role) || isUnshown == true else { continue }
            if role == .deployer, let table,
                document.value("role", in: table) == .string(AccessRole.admin.name)
            {
                throw CommandFailure(
                    .usage, "--user: the token \(name) has the role admin; choose another name")
            }
            let token = tokens.token(named: name, role: role)
            if let table {
                try document.set("sha256", to: .string(SetupSettings.hash(of: token)), in: table)
                continue
            }
            try document.append(SetupSettings.table(of: token))
            guard role == .deployer else { continue }
            for hosted in document.tables("registry.hosted") + document.tables("go.hosted") {
                try add(["token:" + name], to: "push", in: hosted)
            }
        }
    }

    private mutating func addHostedContent() throws {
        if let name = options.registry.given,
            !current.registry.hosted.contains(where: { $0.host.text == name })
        {
            try document.append(SetupSettings.table(ofRegistry: name, user: user))
        }
        let table = document.tables("go.hosted").first
        if options.noModules, table != nil {
            throw CommandFailure(
                .usage,
                "--no-modules: this node hosts Go modules; to stop serving them, remove [[go.hosted]] from conf.d/setup.toml"
            )
        }
        let hosted = current.go.hosted.flatMap(\.modules.patterns).map(\.text)
        let missing = options.modules.filter { !hosted.contains($0) }
        guard !missing.isEmpty else { return }
        guard let table else {
            return try document.append(SetupSettings.table(ofModules: missing, user: user))
        }
        try add(missing, to: "modules", in: table)
    }

    private mutating func add(_ items: [String], to key: String, in table: EditableTOML.Table) throws {
        let present = document.strings(key, in: table)
        try document.set(key, to: .strings(present + items.filter { !present.contains($0) }), in: table)
    }
}

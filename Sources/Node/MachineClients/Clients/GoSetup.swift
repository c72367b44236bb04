import ClientConfig
import ClientProxy
import Glibc
import ProxyFront
import Support
import Upstream

/// Puts the node before each user's public module proxy. go has no system-wide file that survives an upgrade.
///
/// `GOPRIVATE`, `GONOPROXY` and `GOSUMDB` stay as they are. go has one list of proxies for all modules, so with private
/// modules the node replaces the public proxies, and `ModuleFallback` keeps them for the public modules.
struct GoSetup {
    /// What applies to a user who has no setting.
    struct Defaults: Codable {
        /// The lines of go.env, in which a distribution may change go's defaults.
        let variables: [UInt8]
    }

    let machine: Machine

    var defaults: Defaults {
        let goRoot = machine.program("go").map { $0 + "/../../go.env" }
        return Defaults(variables: goRoot.flatMap { try? machine.read($0) } ?? [])
    }

    /// Plans the settings of the users who are created later.
    /// - Parameter checksRoot: whether root's go uses the node.
    func add(checksRoot: Bool, to plan: inout ClientPlan) {
        if checksRoot { plan.checks.append(.init(tool: .go, client: .go, registry: nil)) }
        guard machine.root.exists(Machine.futureUsersHome) else { return }
        do throws(SettingsError) {
            try add(home: Machine.futureUsersHome, of: "future users", defaults: defaults, to: &plan)
        } catch {
            plan.notes.append("go of future users does not use the node, because \(error)")
        }
    }

    /// Plans a user's settings. Runs in the user's process.
    /// - Returns: the public proxy that the node precedes or replaces, or nil if the user's go does not use the node.
    func add(_ account: Account, defaults: Defaults, to plan: inout ClientPlan) throws(SettingsError)
        -> String?
    {
        // Accounts of services often have no home, or one that belongs to root.
        guard machine.root.status(of: account.home)?.st_uid == geteuid() else { return nil }
        return try add(home: account.home, of: "the user \(account.name)", defaults: defaults, to: &plan)
    }

    /// Returns the settings with which the local proxy stands in for the public proxies, or nil if go still has those.
    /// - Parameter userProxies: the results of `add` for the users, by their IDs.
    func fallback(userProxies: [uid_t: String]) -> ModuleFallback? {
        guard machine.clients.contains(.go), !machine.facts.confidentialModules.isEmpty else { return nil }
        var unused = ClientPlan()
        let proxy = try? add(home: Machine.futureUsersHome, of: "", defaults: defaults, to: &unused)
        // A user whose file cannot be read now keeps the proxy of the last run.
        let earlier = try? JSONCoding.decode(
            ProxySettings.self, from: machine.root.read(ProxySettings.path) ?? [])
        var userProxies = userProxies
        for account in machine.accounts where userProxies[account.user] == nil {
            userProxies[account.user] = earlier?.go?.ownProxy(of: account.user)
        }
        return ModuleFallback(
            privateModules: machine.facts.confidentialModules, proxy: proxy,
            userProxies: userProxies.compactMapValues(Self.publicProxy))
    }

    @discardableResult
    private func add(home: String, of who: String, defaults: Defaults, to plan: inout ClientPlan)
        throws(SettingsError) -> String?
    {
        let path = home + Machine.goSettingsPath
        let files = [VariableFile(try machine.read(path) ?? []), VariableFile(defaults.variables)]
        func value(_ name: String) -> String? { files.compactMap { $0[name] }.first { !$0.isEmpty } }

        let mirror = "\(machine.mirror)"
        let present = value("GOPROXY") ?? ClientSettings.standardProxies
        // The file may be a copy of one that edgenode has written.
        let proxies = present.removing(prefix: mirror + "|").map { String($0) } ?? present
        guard let proxy = Self.publicProxy(String(proxies.prefix { $0 != "," && $0 != "|" })) else {
            // The node would pass on names that only the user's own proxy has seen so far.
            plan.notes.append(
                "go of \(who) keeps its own GOPROXY and does not use the node; to use it, remove that setting "
                    + "(go env -u GOPROXY) and run this again")
            return nil
        }
        plan.edit(path, .variable(name: "GOPROXY", value: list(with: proxies), added: [mirror]), for: .go)
        addUnchecked(in: home, of: who, value: value, to: &plan)
        return proxy
    }

    /// Returns `GOPROXY` with the node. After a bar, go tries the next entry whatever the error, and after a comma only if
    /// the module was not found.
    private func list(with proxies: String) -> String {
        guard !machine.facts.confidentialModules.isEmpty else { return "\(machine.mirror)|\(proxies)" }
        var others = ""
        var rest = proxies[...]
        while !rest.isEmpty {
            let entry = rest.prefix { $0 != "," && $0 != "|" }
            let withSeparator = rest.prefix(entry.count + 1)
            if !ClientSettings.isPublicProxy(TextDecoding.trimmed(entry)) { others += withSeparator }
            rest = rest.dropFirst(withSeparator.count)
        }
        others = others.trimmed { $0 == "," || $0 == "|" }
        // Without the local proxy, nothing answers while the node is stopped.
        let separator = machine.mirror == Machine.socketMirror ? "," : "|"
        return "\(machine.mirror)" + (others.isEmpty ? "" : separator + others)
    }

    /// Adds the site's private modules to `GONOSUMDB`.
    private func addUnchecked(
        in home: String, of who: String, value: (String) -> String?,
        to plan: inout ClientPlan
    ) {
        let direct = Self.patterns(in: value("GONOPROXY") ?? value("GOPRIVATE") ?? "")
        let bypassing = machine.facts.privateModules.filter { Self.covers(direct, $0) }
        if !bypassing.isEmpty {
            plan.notes.append(
                "go of \(who) fetches \(bypassing.joined(separator: ", ")) without the node, as its GOPRIVATE or GONOPROXY demands"
            )
        }

        var unchecked = Self.patterns(in: value("GONOSUMDB") ?? value("GOPRIVATE") ?? "")
        let missing = machine.facts.privateModules.filter { !Self.covers(unchecked, $0) }
        guard !missing.isEmpty else { return }
        if value("GONOSUMDB") == nil {
            // Once GONOSUMDB is set, go no longer derives it from a GOPRIVATE in the environment.
            let assigned = ShellProfiles(on: machine, home: home).assignments.filter {
                $0.name == "GOPRIVATE"
            }
            guard assigned.allSatisfy({ $0.value != nil }) else {
                return plan.notes.append(
                    "a shell profile of \(who) computes GOPRIVATE, so GONOSUMDB was not set; add \(missing.joined(separator: ",")) to it by hand"
                )
            }
            let exported = assigned.compactMap(\.value).flatMap(Self.patterns)
            for pattern in exported where !unchecked.contains(pattern) { unchecked.append(pattern) }
            let note =
                "go's GONOSUMDB now lists the site's private modules, so a job that sets GOPRIVATE must set GONOSUMDB too"
            if !plan.notes.contains(note) { plan.notes.append(note) }
        }
        let added = missing.filter { !unchecked.contains($0) }
        let list = (unchecked + added).joined(separator: ",")
        plan.edit(
            home + Machine.goSettingsPath, .variable(name: "GONOSUMDB", value: list, added: added), for: .go)
    }

    /// Returns the URL of an entry of `GOPROXY`, or nil unless that is a well-known public proxy.
    private static func publicProxy(_ entry: String) -> String? {
        let text = TextDecoding.trimmed(entry)
        guard text.utf8.count <= 256,
            let url = try? UpstreamURL(parsing: text.contains("://") ? text : "https://" + text),
            ModuleUpstreams.publicHosts.contains(url.origin.host)
        else { return nil }
        return "\(url.origin)\(url.path)".trimmed { $0 == "/" }
    }

    private static func patterns(in list: String) -> [String] {
        list.split(separator: ",").map(TextDecoding.trimmed).filter { !$0.isEmpty && $0 != "none" }
    }

    /// Whether one of go's patterns matches all modules of another. A pattern also matches the paths below a match.
    private static func covers(_ patterns: [String], _ other: String) -> Bool {
        patterns.contains { pattern in
            let segments = pattern.split(separator: "/")
            let prefix = other.split(separator: "/").prefix(segments.count).joined(separator: "/")
            return pattern == other || fnmatch(segments.joined(separator: "/"), prefix, FNM_PATHNAME) == 0
        }
    }
}

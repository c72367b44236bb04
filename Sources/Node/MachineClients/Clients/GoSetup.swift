import ClientConfig
import ClientProxy
import Glibc
import Support
import Upstream

/// Puts the node before each user's module proxy, if both have the same content. go has no system-wide file that survives an upgrade.
///
/// `GOPRIVATE`, `GONOPROXY` and `GOSUMDB` stay as they are. go has one list of proxies for all modules, so with private
/// modules the node replaces the public proxies, and `ModuleFallback` keeps them for the public modules.
struct GoSetup {
    /// What applies to a user who has no setting.
    struct Defaults: Codable {
        /// The lines of go.env, in which a distribution may change go's defaults.
        let variables: [UInt8]
    }

    /// The variables that decide which logins go sends, and which modules it keeps from the checksum database.
    private static let privacyNames = ["GOAUTH", "GONOPROXY", "GONOSUMDB", "GOPRIVATE", "GOSUMDB"]
    private static let publicDatabases: [Substring] = ["sum.golang.org", "sum.golang.google.cn"]

    let machine: Machine

    var defaults: Defaults {
        let goRoot = machine.program("go").map { $0 + "/../../go.env" }
        return Defaults(variables: goRoot.flatMap { try? machine.read($0) } ?? [])
    }

    /// Returns the route of root's go.
    /// - Parameters:
    ///   - exported: the `GOPROXY` of the system's profiles.
    ///   - ofCaller: that of root's shell alone. No other session has it, so it counts only if it is a public proxy.
    ///   - earlier: the node's present proxies, which stand in for a file that cannot be read.
    func rootsRoute(exported: String?, ofCaller: String?, earlier: String?) -> ModuleRoute {
        let home = machine.rootAccount.map(\.home).flatMap {
            machine.root.status(of: $0)?.st_uid == 0 ? $0 : nil
        }
        var own = VariableFile([])
        do throws(SettingsError) {
            if let home { own = VariableFile(try machine.read(home + Machine.goSettingsPath) ?? []) }
        } catch {
            own["GOPROXY"] = earlier
        }
        let transient = ofCaller.flatMap { ModuleRoute($0, isNode: machine.isNode).isPublic ? $0 : nil }
        let lists = [exported, own["GOPROXY"], transient, VariableFile(defaults.variables)["GOPROXY"]]
        let list = lists.compactMap(\.self).first { !$0.isEmpty } ?? ClientSettings.standardProxies
        return route(of: list, in: home) { own[$0]?.nilIfEmpty }
    }

    private func route(of list: String, in home: String?, value: (String) -> String?) -> ModuleRoute {
        var route = ModuleRoute(list, isNode: machine.isNode)
        guard !route.isPublic else { return route }
        let netrc = home.flatMap { try? machine.text($0 + "/.netrc") } ?? ""
        let words = Set(netrc.split(whereSeparator: \.isWhitespace).map { String($0.prefix { $0 != ":" }) })
        route.hasLogin = route.proxies.contains { words.contains($0.origin.host) }
        // A session has go's files alone, or the profiles too, of which it may read only some.
        let profiles = ShellProfiles(on: machine, home: home)
        let exports = profiles.exports.filter { Self.privacyNames.contains($0.name) }
        var sessions = [[:], profiles.variables]
        for export in exports {
            if let text = export.value {
                sessions.append(profiles.variables.merging([export.name: text]) { $1 })
            } else if export.name == "GOAUTH" {
                route.hasLogin = true
            } else {
                route.hasUncheckedModules = true
            }
        }
        for session in sessions {
            let authentication = session["GOAUTH"] ?? value("GOAUTH") ?? "netrc"
            if authentication != "netrc", authentication != "off" { route.hasLogin = true }
            if hasUncheckedModules(under: { session[$0] ?? value($0) }) { route.hasUncheckedModules = true }
        }
        return route
    }

    /// Whether go keeps modules from the public checksum database that the node would look up there.
    private func hasUncheckedModules(under value: (String) -> String?) -> Bool {
        let hidden =
            Self.patterns(in: value("GONOPROXY") ?? value("GOPRIVATE") ?? "")
            + machine.facts.confidentialModules
        let database = value("GOSUMDB")?.prefix { $0 != "+" && $0 != " " }
        let unchecked =
            database.map(Self.publicDatabases.contains) == false
            ? ["*"] : Self.patterns(in: value("GONOSUMDB") ?? value("GOPRIVATE") ?? "")
        return !unchecked.allSatisfy { Self.covers(hidden, $0) }
    }

    /// Plans the settings of the users who are created later.
    /// - Parameter checksRoot: whether root's go uses the node.
    func add(checksRoot: Bool, to plan: inout ClientPlan) {
        if checksRoot { plan.checks.append(.init(tool: .go, client: .go, registry: nil)) }
        noteExportedProxies(in: &plan)
        guard machine.root.exists(Machine.futureUsersHome) else { return }
        do throws(SettingsError) {
            try add(home: Machine.futureUsersHome, of: "future users", defaults: defaults, to: &plan)
        } catch {
            plan.notes.append("go of future users does not use the node, because \(error)")
        }
    }

    /// A variable overrides go's file, so only the administrator can put the node before a `GOPROXY` of the profiles.
    private func noteExportedProxies(in plan: inout ClientPlan) {
        guard let adopted = machine.routes.moduleProxies,
            let exported = ShellProfiles(on: machine, readsOnlyRootsFiles: true)["GOPROXY"],
            let list = exported.value, ModuleRoute(list).setting == adopted
        else { return }
        plan.notes.append(
            "go in login shells does not use the node, because \(exported.path) sets GOPROXY; to cache its modules, "
                + "put \(machine.mirror)| at the start of that value, and the value in quotes")
    }

    /// Plans a user's settings. Runs in the user's process.
    /// - Returns: the proxy that the node precedes or replaces, or nil if the user's go does not use the node.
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
            userProxies: userProxies.compactMapValues(knownProxy))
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
        let route = route(of: proxies, in: home, value: value)
        if let reason = machine.routes.obstacle(on: route) {
            plan.notes.append("go of \(who) does not use the node, because \(reason)")
            return nil
        }
        plan.edit(path, .variable(name: "GOPROXY", value: list(with: proxies), added: [mirror]), for: .go)
        addUnchecked(in: home, of: who, value: value, to: &plan)
        return route.proxies.first?.url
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

    /// Returns the URL of an entry of `GOPROXY`, or nil unless that is a well-known public proxy or the node's own.
    private func knownProxy(_ entry: String) -> String? {
        guard let proxy = ModuleRoute(entry).proxies.first else { return nil }
        return proxy.isPublic || proxy.url == machine.routes.firstModuleProxy ? proxy.url : nil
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

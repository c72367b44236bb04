import Glibc
import ProxyFront
import Support
import Upstream

/// Puts the node before each user's public module proxy. go has no system-wide file that survives an upgrade.
///
/// `GOPRIVATE`, `GONOPROXY` and `GOSUMDB` stay as they are. go has one list of proxies for all modules, so a private
/// module that it asked the node for would be named to the public proxy whenever the node is down.
struct GoSetup {
    private static let standardProxies = "https://proxy.golang.org,direct"
    private static let userProfiles = [
        ".profile", ".bash_profile", ".bashrc", ".zshenv", ".zprofile", ".zshrc",
    ]

    let machine: Machine

    func add(to plan: inout ClientPlan) {
        // A distribution may change go's default in this file.
        let goRoot = machine.program("go").map { $0 + "/../../go.env" }
        let defaults = VariableFile(goRoot.flatMap { try? machine.read($0) } ?? [])
        let profiles =
            ["/etc/environment", "/etc/profile"]
            + ((try? machine.files(in: "/etc/profile.d", suffix: ".sh")) ?? [])
        let exported = exportedPatterns(in: profiles, as: nil)
        let futureUsers: [Account?] = machine.root.exists(Machine.futureUsersHome) ? [nil] : []
        for account in machine.accounts.map(Optional.some) + futureUsers {
            do throws(SettingsError) {
                try add(account, defaults: defaults, exported: exported, to: &plan)
            } catch {
                plan.notes.append("go of \(Self.name(of: account)) does not use the node, because \(error)")
            }
        }
    }

    /// - Parameter account: nil for the users who are created later.
    private func add(
        _ account: Account?, defaults: VariableFile, exported: [String]?, to plan: inout ClientPlan
    )
        throws(SettingsError)
    {
        if let account, try !ownsHome(account) { return }
        let home = account?.home ?? Machine.futureUsersHome
        let path = home + Machine.goSettingsPath
        let file = VariableFile(try machine.read(path, as: account) ?? [])
        func value(_ name: String) -> String? {
            [file[name], defaults[name]].compactMap(\.self).first { !$0.isEmpty }
        }
        let who = Self.name(of: account)

        let proxies = value("GOPROXY") ?? Self.standardProxies
        guard Self.startsWithPublicProxy(proxies) else {
            // The node would pass on names that only the user's own proxy has seen so far.
            return plan.notes.append(
                "go of \(who) keeps its own GOPROXY and does not use the node; to use it, remove that setting "
                    + "(go env -u GOPROXY) and run this again")
        }
        // After a bar, go tries the next proxy whatever the error.
        let mirror = "\(machine.mirror)"
        plan.edit(
            path, .variable(name: "GOPROXY", value: "\(mirror)|\(proxies)", added: [mirror]), for: .go,
            as: account)
        if account?.user == 0 { plan.checks.append(.init(tool: .go, client: .go, registry: nil)) }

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
            let own = exportedPatterns(in: Self.userProfiles.map { "\(home)/\($0)" }, as: account)
            guard let exported, let own else {
                return plan.notes.append(
                    "a shell profile of \(who) computes GOPRIVATE, so GONOSUMDB was not set; add \(missing.joined(separator: ",")) to it by hand"
                )
            }
            for pattern in exported + own where !unchecked.contains(pattern) { unchecked.append(pattern) }
            let note =
                "go's GONOSUMDB now lists the site's private modules, so a job that sets GOPRIVATE must set GONOSUMDB too"
            if !plan.notes.contains(note) { plan.notes.append(note) }
        }
        let added = missing.filter { !unchecked.contains($0) }
        let list = (unchecked + added).joined(separator: ",")
        plan.edit(path, .variable(name: "GONOSUMDB", value: list, added: added), for: .go, as: account)
    }

    /// Accounts of services often have no home, or one that belongs to root.
    private func ownsHome(_ account: Account) throws(SettingsError) -> Bool {
        let owner = try machine.access.perform(as: account) { $0.status(of: account.home)?.st_uid }
        return owner == (geteuid() == 0 ? account.user : geteuid())
    }

    /// Returns the patterns that shell profiles assign to `GOPRIVATE`, or nil if one computes the value.
    private func exportedPatterns(in profiles: [String], as account: Account?) -> [String]? {
        var patterns: [String] = []
        for path in profiles {
            for line in MarkedText.lines(of: (try? machine.read(path, as: account)) ?? []) {
                let statement = line.prefix { $0 != "#" }
                guard let name = statement.firstRange(of: "GOPRIVATE=") else { continue }
                let word = statement[name.upperBound...].prefix { !$0.isWhitespace && $0 != ";" }
                guard !word.contains(where: "$`\\".contains) else { return nil }
                patterns += Self.patterns(in: String(word.filter { $0 != "\"" && $0 != "'" }))
            }
        }
        return patterns
    }

    private static func name(of account: Account?) -> String {
        account.map { "the user \($0.name)" } ?? "future users"
    }

    private static func startsWithPublicProxy(_ proxies: String) -> Bool {
        let first = TextDecoding.trimmed(proxies.prefix { $0 != "," && $0 != "|" })
        let url = try? UpstreamURL(parsing: first.contains("://") ? first : "https://" + first)
        return url.map { ModuleUpstreams.publicHosts.contains($0.origin.host) } ?? false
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

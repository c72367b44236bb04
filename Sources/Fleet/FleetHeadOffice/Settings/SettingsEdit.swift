import FleetConfig
import FleetModel
import NodeConfig
import NodeTrust
import Support

/// Checks a change of settings against the other scopes of every site that it affects, and computes the records to save.
struct SettingsEdit {
    /// The most bytes of the settings of all scopes together.
    static let totalByteLimit = 8 << 20

    let records: Inventory
    /// The sites in the scope, sorted by name.
    let sites: [SiteRecord]
    private(set) var reply: SettingsListing
    private let scope: SettingsScope
    private let index: InventoryIndex
    private let now: Int64

    /// - Parameters:
    ///   - isUnrestricted: the value of `fleet.unrestricted_settings`.
    ///   - restored: the time of a recent restore, after which repeated values are written once more.
    init(
        _ change: SettingsChange, of scope: SettingsScope, in index: InventoryIndex, checker: SettingsChecker,
        isUnrestricted: Bool = false, restored: Int64? = nil, now: Int64
    ) throws(CommandFailure) {
        self.scope = scope
        self.index = index
        self.now = now
        let old = index.settings(of: scope)
        let writes = try change.writes(over: old)
        var new = old
        for (key, value) in writes { new[key] = value }
        var records = index.setting(writes, of: scope, now: now)
        if let restored {
            let names = writes.keys.map { SettingsScope.fieldPrefix + $0 }
            records.merge(
                index.rewriting(fields: names, of: scope.owner, saving: records, restored: restored, now: now)
            )
        }
        self.records = records
        sites = index.sites(in: scope)
        reply = SettingsListing(scope: change.subject, settings: new, affectedSites: sites.count)
        reply.changed = !records.isEmpty
        reply.dryRun = change.dryRun == true
        reply.changes = writes.keys.sorted().filter { old[$0] != new[$0] }.map {
            SettingsListing.Difference(key: $0, old: old[$0], new: new[$0])
        }
        let refusals = reply.changes.filter { $0.new != nil }.compactMap { change in
            SettingsLayer.refusal(ofKey: change.key, isUnrestricted: isUnrestricted).map {
                "\(change.key): \($0)"
            }
        }
        guard refusals.isEmpty else {
            throw CommandFailure(.usage, refusals.prefix(20).joined(separator: "\n"))
        }
        reply.warnAboutRefusedKeys(isUnrestricted: isUnrestricted)
        guard !reply.changes.isEmpty else { return }
        try checkTotalSize(growth: SettingsChecker.size(of: new) - SettingsChecker.size(of: old))
        let warnings = try checkCombinations(checker)
        reply.warnings += warnings + precedenceWarnings() + restartWarnings()
        if case .label(let label) = scope, sites.isEmpty, !new.isEmpty {
            reply.warnings.append("no site has the label \(label) yet; see edgenode site list")
        }
    }

    private func checkTotalSize(growth: Int) throws(CommandFailure) {
        guard growth > 0 else { return }
        let total = index.fieldOwners.reduce(growth) {
            $0 + SettingsChecker.size(of: index.fields(of: $1, prefix: SettingsScope.fieldPrefix))
        }
        guard total > Self.totalByteLimit else { return }
        throw CommandFailure(
            .usage,
            "the settings of all sites would exceed \(Self.totalByteLimit >> 20) MiB; "
                + "move those that sites share to a label")
    }

    /// Returns the settings of these scopes after the change.
    private func layers(of scopes: [SettingsScope]) -> [SettingsLayer] {
        scopes.layers { $0 == scope ? reply.settings : index.settings(of: $0) }
    }

    private func checkCombinations(_ checker: SettingsChecker) throws(CommandFailure) -> [String] {
        var combinations: [(subject: String?, scopes: [SettingsScope])] = []
        // This finds an invalid value even if every present site overrides it.
        if case .label = scope { combinations.append((nil, [.all, scope])) }
        if scope == .all { combinations.append((nil, [.all])) }
        for site in sites {
            let subject = scope == .site(id: site.id) ? nil : "the site \(site.name)"
            combinations.append((subject, SettingsScope.of(site: site.id, labels: site.labels)))
        }
        for (_, token) in index.inventory.tokens.sorted(by: { $0.key < $1.key }) where !token.removed {
            guard case .imaging(let pattern, let settings) = token.value.scope, token.value.expires > now
            else { continue }
            combinations.append(
                ("new sites named \(pattern)", SettingsScope.of(site: nil, labels: settings.labels)))
        }
        var warnings = Set<String>()
        for (subject, scopes) in combinations where scopes.contains(scope) {
            warnings.formUnion(
                try checker.check(
                    layers(of: scopes), former: { scopes.layers(index.settings(of:)) }, of: subject))
        }
        return Array(warnings.sorted().prefix(20))
    }

    private func restartWarnings() -> [String] {
        let scopes = scope == .all ? [scope] : [.all, scope]
        let keys = SettingsLayer.keysNeedingRestart(
            from: scopes.layers(index.settings(of:)), to: layers(of: scopes))
        guard !keys.isEmpty, !sites.isEmpty else { return [] }
        return [
            "the nodes of a site restart one after another to apply \(keys.joined(separator: ", ")), and each refuses connections for a moment"
        ]
    }

    /// Names the new values that another scope replaces, and those that replace the value of another label.
    private func precedenceWarnings() -> [String] {
        var siteNames: [String: [String]] = [:]
        let keys = Set(reply.changes.filter { $0.new != nil }.map(\.key))
        for site in sites {
            let layers = layers(of: SettingsScope.of(site: site.id, labels: site.labels))
            for key in keys {
                let rivals = layers.filter { $0.values[key] != nil }
                guard let winner = rivals.last, !SiteSettings.isAdditive(winner.values[key]) else { continue }
                let losers = rivals.filter { $0.values[key] != winner.values[key] }.map(\.origin)
                if losers.contains(scope.origin) {
                    let source = winner.origin == "site" ? "the site's own value" : winner.origin
                    siteNames["\(key) has no effect where \(source) takes precedence", default: []].append(
                        site.name)
                } else if case .label = scope, winner.origin == scope.origin {
                    for loser in losers where loser != SettingsScope.all.origin {
                        let text =
                            "\(key) replaces the value of \(loser), which is earlier in alphabetical order"
                        siteNames[text, default: []].append(site.name)
                    }
                }
            }
        }
        return siteNames.map { "\($0): \(SiteSettings.abridged($1))" }.sorted().prefix(20).map(\.self)
    }
}

extension InventoryIndex {
    /// Sorted by name.
    func sites(in scope: SettingsScope) -> [SiteRecord] {
        switch scope {
        case .all: directory.sites.values.sorted { $0.name < $1.name }
        case .label(let label):
            directory.sites.values.filter { $0.labels.contains(label) }.sorted { $0.name < $1.name }
        case .site(let id): record(id: id).map { [$0] } ?? []
        }
    }

    /// Checks the settings that sites get through their new labels, and removes the settings of removed sites.
    /// - Parameter records: an operator's change to sites and tokens.
    /// - Returns: the records to save with it.
    func settingsChange(after records: Inventory, now: Int64) throws(CommandFailure) -> Inventory {
        let checker = SettingsChecker()
        var change = Inventory()
        for (id, site) in records.sites.sorted(by: { $0.key < $1.key }) {
            let (labels, former) = (site.value.settings.labels, self.site(id: id)?.settings.labels)
            if site.removed {
                let scope = SettingsScope.site(id: id)
                change.merge(setting(settings(of: scope).mapValues { _ in nil }, of: scope, now: now))
            } else if labels != former {
                _ = try checker.check(
                    settingsLayers(ofSite: id, labels: labels),
                    former: { settingsLayers(ofSite: id, labels: former ?? []) },
                    of: "the site \(site.value.name)")
            }
        }
        for token in records.tokens.values where !token.removed {
            guard case .imaging(let pattern, let settings) = token.value.scope else { continue }
            _ = try checker.check(
                settingsLayers(ofSite: nil, labels: settings.labels),
                former: { settingsLayers(ofSite: nil, labels: []) }, of: "new sites named \(pattern)")
        }
        return change
    }
}

import Access
import FleetModel
import NodeTrust
import Support

extension SiteChange {
    package var changesScope: Bool {
        scope != nil || allow?.isEmpty == false || removeAllow?.isEmpty == false
    }

    /// Throws if the head office has ignored the scope, as release 0.4.0 does.
    package func checkScope(in reply: SiteListing) throws(CommandFailure) {
        let scopes = action == .imaging ? reply.tokens.map(\.scope) : reply.sites.map(\.scope)
        guard changesScope, scopes.contains(nil) else { return }
        throw CommandFailure(
            .incomplete,
            "the scope was not set, because the head office's release has no scopes; upgrade and restart it")
    }

    /// Descriptions for the audit log.
    var scopeChanges: [String] {
        let mode: [String] = scope.map { ["scope \($0)"] } ?? []
        let added: [String] = (allow ?? []).map { "allowed \($0)" }
        return mode + added + (removeAllow ?? []).map { "no longer allowed \($0)" }
    }

    /// - Parameter complaint: returns why a pattern matches nothing at this head office.
    func checkPatterns(_ complaint: (ContentPattern) -> String?) throws(CommandFailure) {
        guard (allow ?? []).count <= SiteScope.patternLimit,
            (removeAllow ?? []).count <= SiteScope.patternLimit,
            (allow ?? []).allSatisfy({ $0.utf8.count <= SiteScope.patternLength })
        else { throw Self.tooManyPatterns }
        for text in allow ?? [] {
            let pattern: ContentPattern
            do { pattern = try ContentPattern(text) } catch {
                throw CommandFailure(.usage, "\(error); use one such as oci/site/tools")
            }
            if let reason = complaint(pattern) {
                throw CommandFailure(.usage, "\(QuotedText(text)) matches nothing: \(reason)")
            }
        }
    }

    /// Returns `current` with this change applied.
    func applied(toScope current: SiteScope) throws(CommandFailure) -> SiteScope {
        var next = current
        if let scope {
            next.mode = SiteScope.Mode(rawValue: scope)
            guard next.mode != nil || scope == "default" else {
                throw CommandFailure(
                    .usage, "invalid scope \(QuotedText(scope)); use rollouts, all or default")
            }
        }
        let removed = Set(removeAllow ?? [])
        if let absent = removed.subtracting(current.patterns).min() {
            try acceptAbsence(
                "\(name) has no pattern \(QuotedText(absent)) of its own (see edgenode site show and access.site_allow)"
            )
        }
        next.patterns = Set(current.patterns).subtracting(removed).union(allow ?? []).sorted()
        guard next.patterns.count <= SiteScope.patternLimit else { throw Self.tooManyPatterns }
        return next
    }

    private static var tooManyPatterns: CommandFailure {
        CommandFailure(
            .usage,
            "a site has at most \(SiteScope.patternLimit) patterns of up to \(SiteScope.patternLength) bytes; "
                + "use wildcards, such as oci/site/till-*")
    }
}

extension Inventory {
    /// Adds the scopes that a change sets for the sites and the imaging token among these records.
    mutating func addScopes(of change: SiteChange, to index: InventoryIndex, now: Int64)
        throws(CommandFailure)
    {
        // The recovery from a theft removes a site and adds it again, which must not widen its scope.
        let earlier = change.action == .add ? index.lastScope(ofSiteNamed: change.name) : nil
        guard change.changesScope || earlier != nil else { return }
        guard [.add, .imaging, .set, .adopt].contains(change.action) else {
            throw CommandFailure(.usage, "\(change.action.rawValue) changes no scope; use edgenode site set")
        }
        for id in change.action == .imaging ? Array(tokens.keys) : Array(sites.keys) {
            let entry = index.inventory[scopeOf: id] ?? Entry(earlier ?? SiteScope(), now: now)
            let scope = try change.applied(toScope: entry.value)
            self[scopeOf: id] = entry.updated(now: now) { $0 = scope }
        }
    }
}

extension InventoryIndex {
    /// Returns the scope of the latest site that has had this name.
    fileprivate func lastScope(ofSiteNamed name: String) -> SiteScope? {
        func rank(_ site: Sites.Element) -> (Int64, Int64, String) {
            (site.value.value.created, inventory[scopeOf: site.key]?.version ?? 0, site.key)
        }
        return allSites(named: name).max { rank($0) < rank($1) }.flatMap { inventory[scopeOf: $0.key]?.value }
    }
}

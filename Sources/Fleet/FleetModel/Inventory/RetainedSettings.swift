import NodeTrust

/// The undecided changes in a node's own receipt. The node already runs with them, so its profile keeps them until an
/// operator decides. They grant nothing at the head office, and no other node gets them.
package struct RetainedSettings: Sendable {
    private let fields: [Inventory.Field]
    private let authority: SiteAuthority?

    /// Returns nil if none of the changes is still waiting.
    package init?(_ ids: [String], in index: InventoryIndex) {
        let changes = ids.compactMap { index.undecided[$0] }.filter(index.isEffective)
        fields = changes.compactMap(\.setting?.write.value)
        authority = changes.compactMap(\.authority?.record.value).first
        if fields.isEmpty, authority == nil { return nil }
    }

    /// - Parameter values: the fields of `owner` whose names start with `prefix`, by the rest of the name.
    package func applied(to values: [String: String], of owner: String, prefix: String) -> [String: String] {
        var values = values
        for field in fields where field.owner == owner && field.name.hasPrefix(prefix) {
            values[String(field.name.dropFirst(prefix.count))] = field.text
        }
        return values
    }

    package func applied(to site: Inventory.Site, id: String) -> Inventory.Site {
        var site = site
        site.fields = applied(to: site.fields, of: id, prefix: Inventory.Site.prefix)
        return site
    }

    package func applied(to current: SiteAuthority?, ofSite id: String) -> SiteAuthority? {
        guard var result = authority ?? current else { return nil }
        result.fields = applied(to: result.fields, of: id, prefix: SiteAuthority.prefix)
        return result
    }
}

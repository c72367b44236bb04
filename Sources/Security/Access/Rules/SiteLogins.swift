/// Checks the bearer tokens of the nodes of enrolled sites (docs/fleet/sites.md).
package protocol SiteLogins: Sendable {
    /// Called on the event loop for each request, so that a removal takes effect at once: must not block.
    /// - Returns: the site's name and the node's key, or nil if no current node has this token.
    func site(forToken token: String) -> (site: String, node: String)?
}

/// The repositories and modules of a rollout, and whether it has private content of each.
package typealias RolloutResources = [AccessResource: Bool]

extension AccessToken {
    /// The prefix of the bearer token of an enrolled node.
    package static let sitePrefix = prefix + "site_"
}

extension AccessList {
    /// The list as it applies to enrolled sites. All of them may pull hosted content, unless the list names some.
    var forSites: AccessList {
        if case .pushThrough = scope { return self }
        var list = self
        if !readers.contains(where: \.namesSites) { list.readers.append(.label("site:*")) }
        return list
    }
}

extension AccessRule.Audience {
    var namesSites: Bool { label?.hasPrefix("site:") == true }
}

import NodeConfig
import NodeTrust
import Support

/// The steps of the cache that need a head office. The cache only reads an enrollment; these create and renew one.
package protocol HeadOfficeAccess: Sendable {
    /// Runs `edgenode join` with a site's token.
    func joinSite(_ token: SiteToken, options: JoinOptions) async throws

    /// Runs `edgenode join` with the token of a further head office node.
    func joinHeadOffice(_ token: NodeToken, options: JoinOptions) async throws

    /// Enrolls a running node with the site token in `cluster.join_token_file`.
    func enroll(with token: SiteToken, configuration: NodeConfiguration) async throws

    /// Makes the CA of an enrolled node's site permit all of the site's names, for `edgenode tls init`.
    func extendSiteAuthority(of configuration: NodeConfiguration) async throws
}

/// The options of `edgenode join` that apply to the tokens of a head office.
package struct JoinOptions: Sendable {
    package let config: String?
    package let site: String?
    package let newKey: Bool
    package let proxy: String?
    package let json: Bool

    package init(config: String?, site: String?, newKey: Bool, proxy: String?, json: Bool) {
        self.config = config
        self.site = site
        self.newKey = newKey
        self.proxy = proxy
        self.json = json
    }
}

extension Features {
    /// - Throws: `CommandFailure` in a program without the fleet.
    package static func headOffice() throws(CommandFailure) -> any HeadOfficeAccess {
        for feature in all {
            if let access = feature.headOffice { return access }
        }
        throw CommandFailure(
            .usage,
            "this program was built without the fleet, so it cannot contact a head office; use a release of edgenode"
        )
    }
}

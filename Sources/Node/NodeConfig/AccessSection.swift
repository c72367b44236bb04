import Access
import FeatureSettings
import NodeTrust
import OCI
import Support
import Upstream

/// The `[access]` section. `NodeSecrets` adds the contents of the files that it names.
package struct AccessSection: Sendable, Equatable {
    /// Includes only the users and tokens that are defined in the configuration file itself.
    package var settings = AccessSettings()
    /// A file with more users and tokens; see `CredentialsFile`.
    package var credentialsFile: String?
    /// Upstream registries whose accounts may log in to this node.
    package var loginRegistries: [RegistryHost] = []
    /// The proxies whose `X-Forwarded-Proto` header is trusted.
    package var trustedProxies: [IPNetwork] = []
    package var identity = IdentitySettings()
    /// Requests per second for each client address; 0 for no limit.
    package var requestRate = 0
    package var verifiedCredentials = VerifiedCredentialCache.Configuration()
}

extension AccessSection: RebuiltSection {
    package static let tableName = "access"

    private enum StatusFor: String, CaseIterable { case anyone, viewer }

    init(_ section: SectionReader, registry: RegistrySettings, go: GoSettings) {
        self.init()
        settings.lists =
            registry.hosted.map(\.accessList) + registry.entries.compactMap(\.upstream.pushList)
            + go.hosted.map(\.accessList)
        credentialsFile = section.read("credentials_file", .path, or: nil)
        settings.showsStatusToAnyone =
            section.read("status", .choice, or: StatusFor.anyone) == .anyone
        settings.anonymousNetworks = section.read("anonymous_networks", .clientNetworks, or: nil)
        if section.read("require_login", .flag, or: false) { settings.anonymousNetworks = [] }
        settings.limitsSites = section.read("site_scope", .choice, or: SiteScope.Mode.all) == .rollouts
        settings.sitePatterns = section.read("site_allow", .optionalContentPatterns, or: [])
        settings.challenges = section.read("challenge", .flag, or: settings.challenges)
        settings.acceptsPlaintextRegistryCredentials = section.read(
            "plaintext_registry_credentials", .flag, or: false)
        trustedProxies = section.read("trusted_proxies", .networks, or: [])
        settings.rememberFor = section.read(
            "remember_for", .anyDuration, or: settings.rememberFor)
        verifiedCredentials.freshFor = section.read(
            "proven_for", .anyDuration, or: verifiedCredentials.freshFor)
        verifiedCredentials.grace = section.read("offline_grace", .anyDuration, or: verifiedCredentials.grace)

        requestRate = section.read("request_rate", .integer(0...1_000_000), or: 0)
        identity = IdentitySettings(section)
        var names: Set<String> = []
        for table in section.list("user") {
            guard let user = readUser(table) else { continue }
            checkName(user.name, &names, table)
            settings.users.append(user)
        }
        for table in section.list("token") {
            guard let token = readToken(table) else { continue }
            checkName(token.name, &names, table)
            settings.tokens.append(token)
        }
        let patterns = PatternChecks(registry)
        for pattern in settings.sitePatterns {
            guard let complaint = patterns.complaint(of: pattern) else { continue }
            section.refuse("site_allow", "\"\(pattern)\" matches nothing: \(complaint)")
        }
        for table in section.list("rule") {
            guard let rule = readRule(table) else { continue }
            for pattern in rule.content {
                guard let complaint = patterns.complaint(of: pattern) else { continue }
                table.refuse("content", "\"\(pattern)\" matches nothing: \(complaint)")
            }
            settings.rules.append(rule)
            if rule.grant.includes(.push),
                !rule.content.contains(where: { pattern in settings.lists.contains { $0.overlaps(pattern) } })
            {
                table.warn(
                    "grant",
                    "this rule grants push, but covers nothing that accepts pushes; add a [[registry.hosted]], a [[go.hosted]], or "
                        + "push = [] to a [[registry.upstream]]")
            }
        }
        readLoginRegistries(section, registry)
        for label in settings.labels where !["network:", "cert:", "site:"].contains(where: label.hasPrefix) {
            let name = label.drop { $0 != ":" }.dropFirst().prefix { $0 != "/" }
            if !identity.providers.contains(where: { $0.name == name }) {
                section.warn(
                    "oidc", "\"\(label)\" matches no client, because no [[access.oidc]] is named \(name)")
            }
        }
        if Self.requiresLogin(registry) || !identity.providers.isEmpty || settings.anonymousNetworks != nil {
            settings.challenges = true
        }
        section.finish()
    }

    private mutating func readLoginRegistries(_ section: SectionReader, _ registry: RegistrySettings) {
        loginRegistries = section.read("login_registries", .registryHosts, or: [])
        for name in loginRegistries
        where !registry.entries.contains(where: { $0.upstream.host == name && $0.upstream.passesCredentials })
        {
            section.refuse(
                "login_registries",
                "\"\(name)\" is not an upstream registry with pass_credentials enabled; add a [[registry.upstream]] for it"
            )
        }
    }

    /// Whether a registry needs clients to log in. docker, podman and skopeo send credentials only after a
    /// challenge.
    private static func requiresLogin(_ registry: RegistrySettings) -> Bool {
        registry.entries.contains { $0.upstream.push?.contains(.anyone) == false }
            || registry.hosted.contains(where: \.wantsLogins)
    }

    private func checkName(_ name: String, _ names: inout Set<String>, _ section: SectionReader) {
        if !names.insert(name).inserted {
            section.refuse("name", "\"\(name)\" is listed twice; each user and token needs a unique name")
        }
    }

    private func readUser(_ section: SectionReader) -> AccessUser? {
        let name = section.read("name", .principalName, or: nil)
        let role = section.read("role", .role, or: .viewer)
        let hash = section.read("password_hash", .passwordHash, or: nil)
        section.finish()
        guard let name else { return missing("name", "set it to the user's name", section) }
        guard let hash else {
            return missing("password_hash", "create one with: edgenode password \(name)", section)
        }
        return AccessUser(name: name, role: role, password: hash)
    }

    private func readToken(_ section: SectionReader) -> AccessToken? {
        let name = section.read("name", .principalName, or: nil)
        let role = section.read("role", .role, or: .viewer)
        let digest = section.read("sha256", .sha256, or: nil)
        section.finish()
        guard let name else { return missing("name", "set it to a name for the token", section) }
        guard let digest else {
            return missing("sha256", "create a token with: edgenode token \(name)", section)
        }
        return AccessToken(name: name, role: role, digest: digest)
    }

    private func readRule(_ section: SectionReader) -> AccessRule? {
        let content = section.read("content", .contentPatterns, or: [])
        let who = section.read("who", .principals, or: [])
        let grant = section.read("grant", alias: "give", .optionalChoice(), or: AccessRule.Grant?.none)
        section.finish()
        if content.isEmpty {
            return missing("content", "use go/<pattern>, oci/<pattern>, or * for all content", section)
        }
        if who.isEmpty {
            return missing(
                "who", "use \"anyone\", \"users\", \"role:<role>\", \"user:<name>\" or \"token:<name>\"",
                section)
        }
        guard let grant else {
            return missing(
                "grant", "use \"public\", \"private\", \"push\", \"delete\" or \"nothing\"", section)
        }
        return AccessRule(content, who, grant)
    }

    /// Reports a required key if it is absent. An invalid value was already reported when it was read.
    private func missing<Value>(_ key: String, _ remedy: String, _ section: SectionReader) -> Value? {
        if !section.has(key) { section.refuse(key, "is missing; \(remedy)") }
        return nil
    }
}

extension SettingKind where Value == [IPNetwork] {
    fileprivate static var networks: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> IPNetwork in
            guard let network = IPNetwork(text) else {
                throw InvalidSetting(
                    "\"\(text)\" is not an IP address or a network; use a form such as \"10.0.0.5\" or \"10.42.0.0/16\""
                )
            }
            return network
        }.list()
    }
}

extension SettingKind where Value == [IPNetwork]? {
    /// Networks, among which "private" stands for all private ranges.
    fileprivate static var clientNetworks: SettingKind {
        SettingKind<[String]>.strings.map { (texts: [String]) throws(InvalidSetting) -> [IPNetwork]? in
            guard !texts.isEmpty else {
                throw InvalidSetting(
                    "must list a network or \"private\"; to allow none, set access.require_login = true")
            }
            var networks: [IPNetwork] = []
            for text in texts.flatMap({ $0 == "private" ? IPNetwork.privateRanges : [$0] }) {
                guard let network = IPNetwork(text) else {
                    throw InvalidSetting(
                        "\"\(text)\" is not an IP address or a network; use \"private\" or a form such as \"10.42.0.0/16\""
                    )
                }
                networks.append(network)
            }
            return networks
        }
    }
}

extension NodeConfiguration {
    /// Returns why a pattern can match none of this node's content, or nil if it can.
    package func complaint(of pattern: ContentPattern) -> String? {
        PatternChecks(registry).complaint(of: pattern)
    }

    /// The registries that verify credentials which match no local user or token; nil if those are not
    /// verified.
    ///
    /// Without `login_registries`, credentials are sent to a registry only if it is the sole candidate.
    package func loginRegistries(hasAccounts: Bool) -> [RegistryHost]? {
        if !access.loginRegistries.isEmpty { return access.loginRegistries }
        let upstreams = registry.entries.map(\.upstream).filter(\.passesCredentials)
        let pushedTo = upstreams.filter { $0.push != nil }
        if pushedTo.count == 1 { return pushedTo.map(\.host) }
        guard hasAccounts else { return nil }
        let own = upstreams.map(\.host).filter { host in
            !PublicRegistries.all.contains { $0.upstream.host == host }
        }
        return own.count == 1 ? own : []
    }
}

extension AccessSettings {
    /// Describes each name in a rule or list that no user or token has. Such a name matches nobody.
    package var unknownNames: [String] {
        let known = users.map { "user:\($0.name)" } + tokens.map { "token:\($0.name)" }
        let existing = Set(known)
        let tables =
            rules.enumerated().map { ("access.rule \($0 + 1): who", $1.who) }
            + lists.map { ($0.table, $0.members) }
        return tables.flatMap { table, members in
            let names = members.compactMap { who -> String? in
                switch who {
                case .user(let name): "user:\(name)"
                case .token(let name): "token:\(name)"
                case .anyone, .users, .role, .label: nil
                }
            }
            return Set(names).subtracting(existing).sorted().map { name in
                let hint = SpellingSuggestion.to(name, among: known).map { "did you mean \"\($0)\"?" }
                return "\(table): \"\(name)\" does not exist; "
                    + (hint ?? "create that user or token, or remove the name")
            }
        }
    }
}

import Glibc
import HTTPFront
import Logging
import OCI
import Support
import Synchronization
import Upstream

/// The node's access rules (docs/reference/access.md).
///
/// A client is a user, a token or anonymous. A client with invalid credentials is anonymous and carries a
/// rejection reason. The first rule that matches both the client and the requested content decides.
/// Credentials are checked only on connections that may carry secrets; on other connections they are rejected
/// unchecked.
public final class AccessRules: AccessControl {
    private enum Identity {
        case anybody(foreign: UpstreamCredential? = nil, rejectionReason: AccessDenial? = nil)
        case known(Principal)
        /// The node's own commands.
        case command
    }

    private struct GrantSource {
        let grants: @Sendable (_ site: String) -> SiteGrants
    }

    private struct RegistryFilter {
        let contains: @Sendable (RegistryHost) -> Bool
    }

    private let loginRequired = Mutex(RegistryFilter { _ in false })
    private let settings: AccessSettings
    private let users: [String: AccessUser]
    private let tokens: [Digest: AccessToken]
    private let authorizer: Authorizer
    private let siteAuthorizer: Authorizer
    private let sites = Mutex<(any SiteLogins)?>(nil)
    private let siteGrants = Mutex(GrantSource { _ in SiteGrants(isLimited: true) })
    /// The names of the users and tokens that were revoked after these rules were created.
    private let revoked = Mutex<Set<String>>([])
    private let commandToken: AccessToken?
    private let logins: SessionTokenIssuer
    private let checker: PasswordChecker?
    private let external: (any ExternalIdentities)?
    private let admissions: AdmissionCache?
    private let networks: NamedNetworks
    /// Whether any rule denies public content to some client.
    private let withholds: Bool
    /// Whether it is denied to some network, whose clients a shared HTTP cache would serve all the same.
    private let withholdsFromNetworks: Bool
    private let logger: Logger

    /// Rules without users, which grant public content to every client that can connect.
    public static let open: AccessRules = {
        do {
            return try AccessRules(
                AccessSettings(), logger: Logger(label: "access", factory: { _ in SwiftLogNoOpLogHandler() }))
        } catch {
            preconditionFailure("without users there is nothing that can fail: \(error)")
        }
    }()

    /// - Parameters:
    ///   - commandSecret: the Bearer token of the node's own commands, which have full access.
    ///   - logins: issues the session tokens that clients send instead of their credentials.
    /// - Throws: if the thread for password checks cannot be started.
    package convenience init(
        _ settings: AccessSettings, commandSecret: String? = nil,
        logins: SessionTokenIssuer = SessionTokenIssuer(), external: (any ExternalIdentities)? = nil,
        logger: Logger
    ) throws {
        var passwords = PasswordChecker.Configuration()
        passwords.rightFor = settings.rememberFor
        try self.init(
            settings, commandSecret: commandSecret, logins: logins,
            checker: settings.users.isEmpty ? nil : PasswordChecker(passwords), external: external,
            logger: logger)
    }

    package init(
        _ settings: AccessSettings, commandSecret: String? = nil,
        logins: SessionTokenIssuer = SessionTokenIssuer(),
        checker: PasswordChecker?, external: (any ExternalIdentities)? = nil, logger: Logger
    ) throws {
        (self.external, networks) = (external, NamedNetworks(settings))
        admissions = external.map { _ in AdmissionCache() }
        (self.settings, self.logins) = (settings, logins)
        users = Dictionary(settings.users.map { ($0.name, $0) }) { first, _ in first }
        tokens = Dictionary(settings.tokens.map { ($0.digest, $0) }) { _, last in last }
        authorizer = Authorizer(rules: settings.rules, lists: settings.lists)
        siteAuthorizer = Authorizer(rules: settings.rules, lists: settings.lists.map(\.forSites))
        commandToken = commandSecret.map {
            AccessToken(secret: $0, name: "command", role: .admin)
        }
        self.checker = checker
        withholds = settings.rules.contains { $0.grant == .nothing }
        let deniesNetwork = settings.rules.contains {
            $0.grant == .nothing && $0.who.contains { $0.text.hasPrefix("network:") }
        }
        withholdsFromNetworks = deniesNetwork || settings.anonymousNetworks != nil
        self.logger = logger
    }

    /// Stops the password-checking thread once the pending checks are done.
    public func stop() async { await checker?.stop() }

    /// Starts accepting the tokens of enrolled sites.
    package func connect(sites logins: any SiteLogins) { sites.withLock { $0 = logins } }

    /// Lets each enrolled site pull the content of its scope. `grants` is called on the event loop.
    package func connect(grants: @escaping @Sendable (_ site: String) -> SiteGrants) {
        siteGrants.withLock { $0 = GrantSource(grants: grants) }
    }

    /// Returns a site's grants with the node's defaults applied.
    private func grants(ofSite name: String) -> SiteGrants {
        var grants = siteGrants.withLock { $0 }.grants(name)
        grants.isLimited = grants.isLimited ?? settings.limitsSites
        grants.patterns += settings.sitePatterns
        return grants
    }

    /// Returns whether a request may pass `LoginGate` without a login.
    package func allowsAnonymous(_ request: Request) -> Bool { settings.allowsAnonymous(request) }

    var requiresLoginFromAll: Bool { settings.anonymousNetworks?.isEmpty == true }

    /// Withholds the private content of some registries from clients that the rules know only by their network.
    /// `registries` is called on the event loop.
    package func requireLogin(for registries: @escaping @Sendable (RegistryHost) -> Bool) {
        loginRequired.withLock { $0 = RegistryFilter(contains: registries) }
    }

    /// Returns the enrolled site and the key of the node whose token a request carries.
    package func site(of request: Request) -> (site: String, node: String)? {
        guard request.mayCarrySecrets, let header = request.headers["Authorization"] else { return nil }
        switch ClientCredential(parsing: header) {
        case .bearer(let token), .basic(_, let token): return site(forToken: token)
        case .empty, .unusable: return nil
        }
    }

    private func site(forToken token: String) -> (site: String, node: String)? {
        token.hasPrefix(AccessToken.sitePrefix) ? sites.withLock { $0 }?.site(forToken: token) : nil
    }

    public var isOpen: Bool {
        settings.rules.isEmpty && settings.lists.isEmpty && settings.anonymousNetworks == nil
    }

    /// Revokes every user and token that is not listed with the same secret and at least its role. A later call can
    /// restore them; none can add any.
    /// - Returns: the names that are revoked now, or nil if they are the same as before.
    package func revokeAll(except users: [AccessUser], _ tokens: [AccessToken]) -> [String]? {
        let (users, tokens) = (
            Dictionary(grouping: users, by: \.name), Dictionary(grouping: tokens, by: \.name)
        )
        let removedUsers = settings.users.filter { old in
            users[old.name]?.contains { $0.password == old.password && $0.role.includes(old.role) } != true
        }
        let removedTokens = settings.tokens.filter { old in
            tokens[old.name]?.contains { $0.digest == old.digest && $0.role.includes(old.role) } != true
        }
        let names = Set(removedUsers.map(\.name) + removedTokens.map(\.name))
        return revoked.withLock { revoked in
            defer { revoked = names }
            return revoked == names ? nil : names.sorted()
        }
    }

    public func admit(_ request: Request, to resource: AccessResource) -> AccessDecision {
        guard let header = request.headers["Authorization"] else {
            return .now(decide(.anybody(), request, resource))
        }
        if acceptsPlaintext(request, resource),
            case .basic(let name, let password) = ClientCredential(parsing: header),
            users[name] == nil, !password.hasPrefix(AccessToken.prefix), external?.identify(password) == nil
        {
            return .now(decide(.anybody(foreign: .basic(user: name, password: password)), request, resource))
        }
        guard let admissions, let epoch = external?.epoch, request.mayCarrySecrets,
            request.clientCertificate == nil
        else {
            return admit(identify(request, header), request, to: resource)
        }
        let key = AdmissionCache.Key(header: header, client: request.client, resource: resource)
        if let known = admissions[key, epoch] { return .now(.success(known)) }
        let identification = identify(request, header)
        let decision = admit(identification, request, to: resource)
        if case .known(.known(let principal)) = identification, principal.kind == .external,
            case .now(.success(let admission)) = decision
        {
            admissions[key, epoch] = admission
        }
        return decision
    }

    /// Returns whether `access.plaintext_registry_credentials` applies to a request.
    private func acceptsPlaintext(_ request: Request, _ resource: AccessResource) -> Bool {
        guard settings.acceptsPlaintextRegistryCredentials, case .repository = resource,
            !request.mayCarrySecrets,
            request.method == .get || request.method == .head
        else { return false }
        return request.client.flatMap { NetworkAddress($0) }?.isPublic == false
    }

    private func admit(_ identification: Identification, _ request: Request, to resource: AccessResource)
        -> AccessDecision
    {
        switch identification {
        case .known(let identity): return .now(decide(identity, request, resource))
        case .unseen(let refusal): return .now(.failure(refusal))
        case .checked(let check): return .later { self.decide(await check(), request, resource) }
        }
    }

    /// Returns the client's overall access, for responses that precede any request for content. Unlike for
    /// content, invalid credentials are an error here, because a client that sends them wants to learn its
    /// own access.
    package func scope(of request: Request) async -> Result<AccessScope, AccessDenial> {
        var identity = Identity.anybody()
        if let header = request.headers["Authorization"] {
            switch identify(request, header) {
            case .known(let known): identity = known
            case .unseen(let refusal): return .failure(refusal)
            case .checked(let check): identity = await check()
            }
        }
        var principal: Principal?
        switch certified(identity, request) {
        case .command: return .success(.everything)
        case .known(let known): principal = known
        case .anybody(_, let rejectionReason?): return .failure(rejectionReason)
        case .anybody(.some, nil):
            return .failure(
                .unauthorized(reason: "the supplied credentials match no user or token of this node"))
        case .anybody(nil, nil): break
        }
        if let site = principal, site.kind == .site {
            var scope = AccessScope(siteAuthorizer.summary, for: located(site, request))
            scope.site = grants(ofSite: site.name)
            return .success(scope)
        }
        let scope = AccessScope(authorizer.summary, for: located(principal, request))
        guard scope.givesAnything else {
            return .failure(
                refusal(Admission(user: principal?.description), "the content of this node", request))
        }
        return .success(scope)
    }

    /// Lists who may read some content, in the terms of the matching rules: `user:alice`, `not token:ci`, and
    /// then everyone else.
    package func audience(of resource: AccessResource, _ access: Visibility) -> [String] {
        guard let content = CompiledAccess.Content(resource) else { return [] }
        var audience: [String] = []
        let rules = authorizer.summary
        for location in CompiledAccess(rules).locations(speakingOf: content) {
            let rule = rules[location]
            let isGiven = rule.grant.includes(access == .private ? .private : .public)
            let who = rule.who.map(\.text)
            if rule.who.contains(.anyone) {
                return audience + (isGiven ? [audience.isEmpty ? "everybody" : "everybody else"] : [])
            }
            audience += isGiven ? who : who.map { "not \($0)" }
        }
        if access == .public { audience.append(audience.isEmpty ? "everybody" : "everybody else") }
        return audience
    }

    /// Returns whether some client may pull the content: an anonymous one, an existing user or token, or one with a
    /// label that the rules name.
    package func servesAnyClient(_ resource: AccessResource, isPrivate: Bool) -> Bool {
        func serves(_ principal: Principal?) -> Bool {
            let rights = self.rights(of: principal, on: resource)
            return rights.mayPull && (rights.includesPrivate || !isPrivate)
        }
        if serves(nil) { return true }
        let gone = revoked.withLock { $0 }
        var clients = settings.labels.map { Principal(kind: .client, name: "", role: nil, labels: [$0]) }
        clients += settings.users.map { Principal(kind: .user, name: $0.name, role: $0.role) }
        clients += settings.tokens.map { Principal(kind: .token, name: $0.name, role: $0.role) }
        if external != nil {
            clients += AccessRole.allCases.map { Principal(external: "", role: $0, labels: []) }
        }
        return clients.contains { !gone.contains($0.name) && serves($0) }
    }

    private enum Identification {
        case known(Identity)
        /// The credentials were rejected without being checked.
        case unseen(AccessDenial)
        /// A password must be hashed, which never happens on an event loop.
        case checked(@Sendable () async -> Identity)
    }

    private static func plaintextDenial(_ request: Request) -> AccessDenial {
        .forbidden(
            reason:
                "credentials are accepted only over TLS or from localhost; the supplied credentials were ignored, "
                + "but they crossed the network unencrypted\(request.proxyHint)")
    }

    public func token(for request: Request, purpose: SessionTokenIssuer.Purpose?) -> Result<
        String, AccessDenial
    >? {
        let header = request.headers["Authorization"] ?? ""
        guard header.isEmpty || request.mayCarrySecrets else {
            return .failure(Self.plaintextDenial(request))
        }
        // Other nodes have the key, and must not learn the secret of this node's own commands.
        if case .bearer(let token) = ClientCredential(parsing: header),
            token.hasPrefix(SessionTokenIssuer.prefix) || Digest(of: token.utf8) == commandToken?.digest
        {
            return .failure(
                .unauthorized(
                    reason:
                        "a token that a node generated cannot be exchanged for a new one; log in with your credentials"
                ))
        }
        return .success(
            logins.seal(header, for: purpose, now: Int64(time(nil))))
    }

    private func identify(_ request: Request, _ header: String) -> Identification {
        guard request.mayCarrySecrets else { return .unseen(Self.plaintextDenial(request)) }
        let credential = ClientCredential(parsing: header)
        if let external, let identification = Self.identify(credential, by: external) {
            return identification
        }
        switch credential {
        case .empty: return .known(.anybody())
        case .unusable(let reason): return .known(.anybody(rejectionReason: .unauthorized(reason: reason)))
        case .bearer(let token) where token.hasPrefix(SessionTokenIssuer.prefix):
            guard let header = logins.open(token, now: Int64(time(nil))) else {
                return .known(
                    .anybody(rejectionReason: .unauthorized(reason: "the session has expired; log in again")))
            }
            return identify(request, header)
        case .bearer(let token): return .known(identity(token: token))
        case .basic(_, let password) where password.hasPrefix(AccessToken.prefix):
            return .known(identity(token: password))
        case .basic(let name, let password):
            guard let user = users[name], let checker else {
                return .known(.anybody(foreign: .basic(user: name, password: password)))
            }
            if let verdict = checker.known(name, password, user.password) {
                return .known(identity(user, verdict))
            }
            return .checked {
                let client = request.remoteAddress?.ipAddress
                let verdict = await checker.check(name, password, user.password, client: client)
                // Cached verdicts are not logged again.
                if verdict == .wrong {
                    self.logger.notice(
                        "wrong password", metadata: ["user": "\(name)", "client": "\(client ?? "-")"])
                }
                return self.identity(user, verdict)
            }
        }
    }

    private static func identify(_ credential: ClientCredential, by external: any ExternalIdentities)
        -> Identification?
    {
        @Sendable func identity(_ result: Result<Principal, AccessDenial>) -> Identity {
            switch result {
            case .success(let principal): .known(principal)
            case .failure(let denial): .anybody(rejectionReason: denial)
            }
        }
        let verdict: ExternalVerdict? =
            switch credential {
            case .bearer(let token), .basic(_, let token): external.identify(token)
            case .empty, .unusable: nil
            }
        return switch verdict {
        case nil: nil
        case .now(let result): .known(identity(result))
        case .later(let check): .checked { identity(await check()) }
        }
    }

    /// Adds the client's certificate to its identity.
    private func certified(_ identity: Identity, _ request: Request) -> Identity {
        guard let names = request.clientCertificate?.names, let first = names.first else { return identity }
        let labels = names.map { "cert:\($0)" }
        switch identity {
        case .anybody(nil, nil):
            return .known(Principal(kind: .certificate, name: first, role: nil, labels: labels))
        case .known(var principal):
            principal.labels += labels
            return .known(principal)
        case .anybody, .command: return identity
        }
    }

    /// Adds the networks that the client is in.
    private func located(_ principal: Principal?, _ request: Request) -> Principal? {
        guard !networks.isEmpty else { return principal }
        let labels = networks.labels(of: request.client)
        let isUnknown = request.remoteName == NamedNetworks.unknownClient
        guard !labels.isEmpty || isUnknown else { return principal }
        var principal = principal ?? Principal(kind: .client, name: "", role: nil)
        principal.labels += labels
        if isUnknown { principal.unknownLabels.append("network:") }
        return principal
    }

    private func identity(token secret: String) -> Identity {
        // The timing of the lookup leaks nothing useful: the hash of so many random bits cannot be approached
        // by guessing.
        let digest = Digest(of: secret.utf8)
        if digest == commandToken?.digest { return .command }
        guard secret.hasPrefix(AccessToken.prefix) else { return .anybody(foreign: .bearer(token: secret)) }
        guard let token = tokens[digest] else {
            if secret.hasPrefix(AccessToken.sitePrefix) { return identity(siteToken: secret) }
            return .anybody(
                rejectionReason: .unauthorized(
                    reason: "the token is invalid or no longer accepted by this node"))
        }
        return identity(Principal(kind: .token, name: token.name, role: token.role))
    }

    private func identity(siteToken secret: String) -> Identity {
        guard let name = site(forToken: secret)?.site else {
            return .anybody(
                rejectionReason: .unauthorized(
                    reason: "the node is not in the head office's inventory; if it was removed or replaced, "
                        + "run edgenode join with a new site token"))
        }
        return .known(Principal(kind: .site, name: name, role: nil, labels: ["site:\(name)"]))
    }

    private func identity(_ principal: Principal) -> Identity {
        guard revoked.withLock({ $0.contains(principal.name) }) else { return .known(principal) }
        return .anybody(rejectionReason: .unauthorized(reason: "these credentials were revoked"))
    }

    private func identity(_ user: AccessUser, _ verdict: PasswordChecker.Verdict) -> Identity {
        switch verdict {
        case .right: return identity(Principal(kind: .user, name: user.name, role: user.role))
        case .wrong:
            return .anybody(rejectionReason: .unauthorized(reason: "wrong password for user \(user.name)"))
        case .busy:
            return .anybody(
                rejectionReason: .busy(
                    reason: "too many password checks are in progress; try again later", retryAfter: 1))
        case .tooManyGuesses(let wait):
            return .anybody(
                rejectionReason: .busy(
                    reason: "too many wrong passwords from this address; try again later",
                    retryAfter: Int(wait.components.seconds) + 1))
        }
    }

    private func decide(
        _ identity: Identity, _ request: Request, _ resource: AccessResource
    ) -> Result<Admission, AccessDenial> {
        var admission = Admission()
        var principal: Principal?
        switch certified(identity, request) {
        case .command: return .success(.command)
        case .known(let known):
            principal = known
            admission.user = known.description
            admission.role = known.role
        case .anybody(let foreign, let rejectionReason):
            admission.foreignCredential = foreign
            admission.rejectionReason = rejectionReason
        }
        switch resource {
        case .node:
            admission.includesPrivate = principal?.role != nil
            if admission.includesPrivate, let client = located(principal, request) {
                admission.labels = client.labels + client.unknownLabels
            }
            guard principal?.role != nil || settings.showsStatusToAnyone else {
                return .failure(refusal(admission, "the status of this node", request))
            }
        case .registry:
            if let rejectionReason = admission.rejectionReason { return .failure(rejectionReason) }
            if settings.challenges, principal == nil, admission.foreignCredential == nil,
                request.headers["Authorization"] == nil, request.mayCarrySecrets
            {
                return .failure(.unauthorized(reason: "this registry requires credentials"))
            }
        case .module, .repository:
            principal = located(principal, request)
            let rights: Authorizer.Rights
            if let site = principal, site.kind == .site {
                rights = self.rights(ofSite: site, on: resource, limiting: &admission)
            } else {
                rights = self.rights(of: principal, on: resource)
            }
            if let label = rights.assumedLabel, admission.rejectionReason == nil {
                admission.rejectionReason = Self.refusal(assuming: label, admission, resource)
            }
            guard rights.mayPull else { return .failure(refusal(admission, resource.description, request)) }
            if withholdsFromNetworks {
                admission.sharesPublic = false
            } else if withholds, principal != nil {
                admission.sharesPublic = authorizer.rights(of: nil, on: resource).mayPull
            }
            (admission.includesPrivate, admission.mayPush) = (rights.includesPrivate, rights.mayPush)
            admission.maySendPlaintext = acceptsPlaintext(request, resource)
            (admission.mayDelete, admission.mayAdminister) = (rights.mayDelete, rights.mayAdminister)
        }
        return .success(admission)
    }

    private func rights(of principal: Principal?, on resource: AccessResource) -> Authorizer.Rights {
        var rights = authorizer.rights(of: principal, on: resource)
        if rights.includesPrivate, let principal, principal.kind == .client,
            case .repository(let repository) = resource,
            principal.labels.allSatisfy({ $0.hasPrefix("network:") }),
            loginRequired.withLock({ $0 }).contains(repository.registry)
        {
            rights.includesPrivate = authorizer.rights(of: nil, on: resource).includesPrivate
        }
        return rights
    }

    /// A limited scope is an upper bound: no rule or list gives the site other private content.
    private func rights(
        ofSite site: Principal, on resource: AccessResource, limiting admission: inout Admission
    )
        -> Authorizer.Rights
    {
        let grants = grants(ofSite: site.name)
        if grants.patterns.contains(where: { $0.matches(resource) }) {
            return siteAuthorizer.rights(of: site, on: resource, rolledOut: .private)
        }
        guard grants.isLimited == true else {
            let rights = siteAuthorizer.rights(of: site, on: resource)
            if rights.includesPrivate { return rights }
            let found = grants.rollouts().compactMap { $0[resource] }
            if found.isEmpty { return rights }
            return siteAuthorizer.rights(
                of: site, on: resource, rolledOut: found.contains(true) ? .private : .public)
        }
        let released = grants.released(resource)
        var rights = siteAuthorizer.rights(of: site, on: resource, rolledOut: released.grant)
        // If a rule withholds the content, a wider scope would not help, and the refusal must not suggest one.
        if siteAuthorizer.rights(of: site, on: resource, rolledOut: .private).includesPrivate {
            admission.scope = ScopeLimit(
                site: site.name, resource, released, hasPrivateContent: released.grant == .private)
        }
        // A site that could push could attach any blob of the repository to a released image.
        if rights.mayPush || rights.mayDelete {
            admission.rejectionReason = admission.scope?.denial(of: "changing \(resource)")
        }
        (rights.includesPrivate, rights.mayPush, rights.mayDelete) = (false, false, false)
        return rights
    }

    private static func refusal(assuming label: String, _ admission: Admission, _ resource: AccessResource)
        -> AccessDenial
    {
        let cause =
            label.hasPrefix("network:")
            ? "a network, and the client's address is unknown; the proxy must send it in X-Forwarded-For"
            : "a group, and the provider has not reported your groups; run edgenode login, or ask the operator to see Missing groups in docs/reference/identity.md"
        let reason = "a rule restricts \(resource) for \(cause)"
        return admission.user == nil ? .unauthorized(reason: reason) : .forbidden(reason: reason)
    }

    private func refusal(
        _ admission: Admission, _ subject: String, _ request: Request
    ) -> AccessDenial {
        if let rejectionReason = admission.rejectionReason { return rejectionReason }
        if let user = admission.user {
            return .forbidden(reason: "the access rules of this node deny \(user) access to \(subject)")
        }
        guard request.mayCarrySecrets else {
            return .forbidden(
                reason: "access to \(subject) is restricted, and this node accepts credentials only over TLS"
                    + request.proxyHint)
        }
        return .unauthorized(
            reason: "access to \(subject) is restricted: credentials for this node are required")
    }
}

extension AccessResource: CustomStringConvertible {
    /// A description for responses and logs.
    public var description: String {
        switch self {
        case .repository(let repository): "repository \(repository)"
        case .module(let path): "module \(path.text)"
        case .registry: "this registry"
        case .node: "this node"
        }
    }
}

import Gossip
import HTTPFront
import Logging
import OCI
import Support
import Synchronization
import Upstream

/// The node's access rules (docs/access.md).
///
/// A client is a user, a token or anonymous. A client with invalid credentials is anonymous and carries a
/// rejection reason. The first rule that matches both the client and the requested content decides.
/// Credentials are checked only on connections that may carry secrets; on other connections they are rejected
/// unchecked.
public final class AccessRules: AccessControl {
    private struct GrantSource {
        let grants: @Sendable (_ site: String) -> SiteGrants
    }

    private struct RegistryFilter {
        let contains: @Sendable (RegistryHost) -> Bool
    }

    private static let foreignHost = AccessDenial.forbidden(
        reason: "a client node serves private content only as localhost or at an IP address; use 127.0.0.1")

    private let loginRequired = Mutex(RegistryFilter { _ in false })
    private let settings: AccessSettings
    private let authenticator: Authenticator
    private let authorizer: Authorizer
    private let siteAuthorizer: Authorizer
    private let siteGrants = Mutex(GrantSource { _ in SiteGrants(isLimited: true) })
    private let admissions: AdmissionCache?
    private let networks: NamedNetworks
    /// Whether any rule denies public content to some client.
    private let withholds: Bool
    /// Whether it is denied to some network, whose clients a shared HTTP cache would serve all the same.
    private let withholdsFromNetworks: Bool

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
        self.settings = settings
        authenticator = Authenticator(
            settings, commandSecret: commandSecret, logins: logins, checker: checker, external: external,
            logger: logger)
        networks = NamedNetworks(settings)
        admissions = external.map { _ in AdmissionCache() }
        authorizer = Authorizer(rules: settings.rules, lists: settings.lists)
        siteAuthorizer = Authorizer(rules: settings.rules, lists: settings.lists.map(\.forSites))
        withholds = settings.rules.contains { $0.grant == .nothing }
        let deniesNetwork = settings.rules.contains {
            $0.grant == .nothing && $0.who.contains { $0.text.hasPrefix("network:") }
        }
        withholdsFromNetworks = deniesNetwork || settings.anonymousNetworks != nil
    }

    /// Stops the password-checking thread once the pending checks are done.
    public func stop() async { await authenticator.stop() }

    /// Starts accepting the tokens of enrolled sites.
    package func connect(sites logins: any SiteLogins) { authenticator.connect(sites: logins) }

    /// Starts accepting the logins of client nodes.
    package func connect(clientNodes logins: any ClientNodeLogins) {
        authenticator.connect(clientNodes: logins)
    }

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
        case .bearer(let token), .basic(_, let token): return authenticator.site(forToken: token)
        case .empty, .unusable: return nil
        }
    }

    /// Returns the client node whose login a request carries, unless it was removed.
    package func clientNode(of request: Request) -> (key: NodeID, name: String)? {
        guard let header = request.headers["Authorization"],
            let token = authenticator.clientNodeToken(in: header)
        else { return nil }
        return try? authenticator.clientNode(forToken: token, of: request).get()
    }

    /// Returns the credential of a request if it has the form of a client node's login. It is not verified.
    package static func clientNodeToken(of request: Request) -> String? {
        request.headers["Authorization"].flatMap { ClientCredential(parsing: $0).clientNodeToken }
    }

    public var isOpen: Bool {
        settings.rules.isEmpty && settings.lists.isEmpty && settings.anonymousNetworks == nil
    }

    /// Revokes every user and token that is not listed with the same secret and at least its role. A later call can
    /// restore them; none can add any.
    /// - Returns: the names that are revoked now, or nil if they are the same as before.
    package func revokeAll(except users: [AccessUser], _ tokens: [AccessToken]) -> [String]? {
        authenticator.revokeAll(except: users, tokens)
    }

    public func admit(_ request: Request, to resource: AccessResource) -> AccessDecision {
        guard let header = request.headers["Authorization"] else {
            return .now(decide(.anybody(), request, resource))
        }
        if acceptsPlaintext(request, resource),
            case .basic(let name, let password) = ClientCredential(parsing: header),
            authenticator.isForeign(user: name, password: password)
        {
            return .now(decide(.anybody(foreign: .basic(user: name, password: password)), request, resource))
        }
        guard let admissions, let epoch = authenticator.external?.epoch, request.mayCarrySecrets,
            request.clientCertificate == nil
        else {
            return admit(authenticator.identify(request, header), request, to: resource)
        }
        let key = AdmissionCache.Key(header: header, client: request.client, resource: resource)
        if let known = admissions[key, epoch] { return .now(.success(known)) }
        let identification = authenticator.identify(request, header)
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
        var identity = ClientIdentity.anybody()
        if let header = request.headers["Authorization"] {
            switch authenticator.identify(request, header) {
            case .known(let known): identity = known
            case .unseen(let refusal): return .failure(refusal)
            case .checked(let check): identity = await check()
            }
        }
        var principal: Principal?
        switch identity.addingCertificate(of: request) {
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
        var rules = authorizer.summary
        if request.hasForeignHost, principal == nil {
            for index in rules.indices where rules[index].grant != .nothing { rules[index].grant = .public }
        }
        let scope = AccessScope(rules, for: located(principal, request))
        guard scope.givesAnything else {
            return .failure(
                Admission(user: principal?.description).denial(of: "the content of this node", request))
        }
        return .success(scope)
    }

    /// Lists who may read some content, in the terms of the matching rules: `user:alice`, `not token:ci`, and
    /// then `everybody else`. If nobody is excluded, the list is `everybody`.
    package func audience(of resource: AccessResource, _ access: Visibility) -> [String] {
        guard let content = CompiledAccess.Content(resource) else { return [] }
        // Hosted content is private, also before it is pushed.
        let isHosted = settings.lists.contains { $0.isHosted && $0.covers(resource) }
        let isPrivate = isHosted || access == .private
        var verdicts: [(who: AccessRule.Audience, isGiven: Bool)] = []
        let rules = authorizer.summary
        for location in CompiledAccess(rules).locations(speakingOf: content) {
            let rule = rules[location]
            let isGiven = rule.grant.includes(isPrivate ? .private : .public)
            // The first rule that names a client decides.
            for who in rule.who where !verdicts.contains(where: { $0.who == who }) {
                verdicts.append((who, isGiven))
            }
            if rule.who.contains(.anyone) { break }
        }
        let isOpen = verdicts.first { $0.who == .anyone }?.isGiven ?? !isPrivate
        verdicts.removeAll { $0.who == .anyone }
        if isOpen, verdicts.allSatisfy(\.isGiven) { return ["everybody"] }
        let named = verdicts.map { ($0.isGiven ? "" : "not ") + $0.who.text }
        return named + (isOpen ? ["everybody else"] : [])
    }

    /// Returns whether some client may pull the content: an anonymous one, an existing user or token, or one with a
    /// label that the rules name.
    package func servesAnyClient(_ resource: AccessResource, isPrivate: Bool) -> Bool {
        func serves(_ principal: Principal?) -> Bool {
            let rights = self.rights(of: principal, on: resource)
            return rights.mayPull && (rights.includesPrivate || !isPrivate)
        }
        if serves(nil) { return true }
        let gone = authenticator.revokedNames
        var clients = settings.labels.map { Principal(kind: .client, name: "", role: nil, labels: [$0]) }
        clients += settings.users.map { Principal(kind: .user, name: $0.name, role: $0.role) }
        clients += settings.tokens.map { Principal(kind: .token, name: $0.name, role: $0.role) }
        if authenticator.external != nil {
            clients += AccessRole.allCases.map { Principal(external: "", role: $0, labels: []) }
        }
        return clients.contains { !gone.contains($0.name) && serves($0) }
    }

    public func token(for request: Request, purpose: SessionTokenIssuer.Purpose?) -> Result<
        String, AccessDenial
    >? {
        authenticator.sessionToken(for: request, purpose: purpose)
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

    private func decide(
        _ identity: ClientIdentity, _ request: Request, _ resource: AccessResource
    ) -> Result<Admission, AccessDenial> {
        var admission = Admission()
        var principal: Principal?
        switch identity.addingCertificate(of: request) {
        case .command: return .success(.command)
        case .known(let known):
            principal = known
            admission.user = known.description
            admission.role = known.role
            admission.isClientNode = known.kind == .clientNode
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
                return .failure(admission.denial(of: "the status of this node", request))
            }
        case .registry:
            if let rejectionReason = admission.rejectionReason { return .failure(rejectionReason) }
            if settings.challenges, principal == nil, admission.foreignCredential == nil,
                request.headers["Authorization"] == nil, request.mayCarrySecrets
            {
                return .failure(.unauthorized(reason: "this registry requires credentials"))
            }
        case .module, .repository:
            let mayBeWebPage = request.hasForeignHost && principal == nil
            principal = located(principal, request)
            var rights: Authorizer.Rights
            if let site = principal, site.kind == .site {
                rights = self.rights(ofSite: site, on: resource, limiting: &admission)
            } else {
                rights = self.rights(of: principal, on: resource)
            }
            if mayBeWebPage, rights.includesPrivate || rights.mayPush || rights.mayDelete {
                rights = Authorizer.Rights(mayPull: rights.mayPull)
                admission.rejectionReason = admission.rejectionReason ?? Self.foreignHost
            }
            if let label = rights.assumedLabel, admission.rejectionReason == nil {
                admission.rejectionReason = admission.denial(of: resource, assuming: label)
            }
            guard rights.mayPull else { return .failure(admission.denial(of: resource.description, request)) }
            if withholdsFromNetworks {
                admission.sharesPublic = false
            } else if withholds, principal != nil {
                admission.sharesPublic = authorizer.rights(of: nil, on: resource).mayPull
            }
            admission.includesPrivate = rights.includesPrivate
            admission.mayPush = rights.mayPush
            admission.maySendPlaintext = acceptsPlaintext(request, resource)
            admission.mayDelete = rights.mayDelete
            admission.mayAdminister = rights.mayAdminister
        }
        return .success(admission)
    }

    private func rights(of principal: Principal?, on resource: AccessResource) -> Authorizer.Rights {
        var rights = authorizer.rights(of: principal, on: resource)
        if rights.includesPrivate, let principal, principal.kind == .client || principal.kind == .clientNode,
            case .repository(let repository) = resource,
            principal.labels.allSatisfy({ $0.hasPrefix("network:") }),
            loginRequired.withLock({ $0 }).contains(repository.registry)
        {
            rights.includesPrivate = authorizer.rights(of: nil, on: resource).includesPrivate
        }
        if principal?.kind == .clientNode {
            rights.mayPush = false
            rights.mayDelete = false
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
        if grants.isLimited != true {
            let rights = siteAuthorizer.rights(of: site, on: resource)
            if rights.includesPrivate { return rights }
            let found = grants.rollouts().compactMap { $0[resource] }
            if found.contains(true) {
                return siteAuthorizer.rights(of: site, on: resource, rolledOut: .private)
            }
            // Whatever its own scope, a regional parent gets only the released private content of the sites behind it.
            let relayed = grants.relayedRollouts().compactMap { $0[resource] }
            if found.isEmpty, relayed.isEmpty { return rights }
            if !relayed.contains(true) {
                return siteAuthorizer.rights(of: site, on: resource, rolledOut: .public)
            }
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
        rights.includesPrivate = false
        rights.mayPush = false
        rights.mayDelete = false
        return rights
    }
}

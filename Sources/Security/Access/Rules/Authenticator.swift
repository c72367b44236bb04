import Glibc
import Gossip
import HTTPFront
import Logging
import Support
import Synchronization

/// Finds out who a client is from its password, token or login. `AccessRules` decides what it may do.
final class Authenticator: Sendable {
    let external: (any ExternalIdentities)?
    private let settings: AccessSettings
    private let users: [String: AccessUser]
    private let tokens: [Digest: AccessToken]
    private let sites = Mutex<(any SiteLogins)?>(nil)
    private let clientNodes = Mutex<(any ClientNodeLogins)?>(nil)
    private let revoked = Mutex<Set<String>>([])
    private let commandToken: AccessToken?
    private let logins: SessionTokenIssuer
    private let checker: PasswordChecker?
    private let logger: Logger

    init(
        _ settings: AccessSettings, commandSecret: String?, logins: SessionTokenIssuer,
        checker: PasswordChecker?, external: (any ExternalIdentities)?, logger: Logger
    ) {
        self.settings = settings
        self.logins = logins
        self.checker = checker
        self.external = external
        self.logger = logger
        users = Dictionary(settings.users.map { ($0.name, $0) }) { first, _ in first }
        tokens = Dictionary(settings.tokens.map { ($0.digest, $0) }) { _, last in last }
        commandToken = commandSecret.map { AccessToken(secret: $0, name: "command", role: .admin) }
    }

    /// The names of the users and tokens that were revoked since the settings were read.
    var revokedNames: Set<String> { revoked.withLock { $0 } }

    func stop() async { await checker?.stop() }

    func connect(sites logins: any SiteLogins) { sites.withLock { $0 = logins } }

    func site(forToken token: String) -> (site: String, node: String)? {
        token.hasPrefix(AccessToken.sitePrefix) ? sites.withLock { $0 }?.site(forToken: token) : nil
    }

    func connect(clientNodes logins: any ClientNodeLogins) { clientNodes.withLock { $0 = logins } }

    /// Returns the login of a client node that a header carries, also inside a session token. It is not verified.
    func clientNodeToken(in header: String) -> String? {
        let credential = ClientCredential(parsing: header)
        guard case .bearer(let token) = credential, token.hasPrefix(SessionTokenIssuer.prefix) else {
            return credential.clientNodeToken
        }
        return logins.open(token, now: Int64(time(nil))).flatMap { clientNodeToken(in: $0) }
    }

    /// Unlike other credentials, the login of a client node is not accepted over plain HTTP from localhost.
    func clientNode(forToken token: String, of request: Request) -> Result<
        (key: NodeID, name: String), AccessDenial
    > {
        guard request.isSecure else {
            return .failure(.forbidden(reason: "the login of a client node is accepted only over TLS"))
        }
        guard let logins = clientNodes.withLock({ $0 }) else {
            return .failure(.unauthorized(reason: "this node has no client nodes"))
        }
        return logins.clientNode(forToken: token)
    }

    /// Returns whether a login is none of this node's, and so may be meant for an upstream.
    func isForeign(user: String, password: String) -> Bool {
        users[user] == nil && !password.hasPrefix(AccessToken.prefix) && external?.identify(password) == nil
    }

    /// See `AccessRules.revokeAll`.
    func revokeAll(except users: [AccessUser], _ tokens: [AccessToken]) -> [String]? {
        let users = Dictionary(grouping: users, by: \.name)
        let tokens = Dictionary(grouping: tokens, by: \.name)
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

    private static func plaintextDenial(_ request: Request) -> AccessDenial {
        .forbidden(
            reason:
                "credentials are accepted only over TLS or from localhost; the supplied credentials were ignored, "
                + "but they crossed the network unencrypted\(request.proxyHint)")
    }

    /// Exchanges the credentials of a request for a session token.
    func sessionToken(
        for request: Request, purpose: SessionTokenIssuer.Purpose?
    ) -> Result<String, AccessDenial> {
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

    func identify(_ request: Request, _ header: String) -> Identification {
        guard request.mayCarrySecrets else { return .unseen(Self.plaintextDenial(request)) }
        let credential = ClientCredential(parsing: header)
        if let token = credential.clientNodeToken {
            // A refused client node is not treated as anonymous, so that it notices its removal.
            switch clientNode(forToken: token, of: request) {
            case .success(let node):
                return .known(.known(Principal(kind: .clientNode, name: node.name, role: nil)))
            case .failure(let denial): return .unseen(denial)
            }
        }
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
        @Sendable func identity(_ result: Result<Principal, AccessDenial>) -> ClientIdentity {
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

    private func identity(token secret: String) -> ClientIdentity {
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

    private func identity(siteToken secret: String) -> ClientIdentity {
        guard let name = site(forToken: secret)?.site else {
            return .anybody(
                rejectionReason: .unauthorized(
                    reason: "the node is not in the head office's site list; if it was removed or replaced, "
                        + "run edgenode join with a new site token"))
        }
        return .known(Principal(kind: .site, name: name, role: nil, labels: ["site:\(name)"]))
    }

    private func identity(_ principal: Principal) -> ClientIdentity {
        guard revoked.withLock({ $0.contains(principal.name) }) else { return .known(principal) }
        return .anybody(rejectionReason: .unauthorized(reason: "these credentials were revoked"))
    }

    private func identity(_ user: AccessUser, _ verdict: PasswordChecker.Verdict) -> ClientIdentity {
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
}

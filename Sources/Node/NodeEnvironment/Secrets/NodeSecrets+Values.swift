import Access
import NodeConfig
import OCIClient
import Routing
import Support
import Upstream

extension NodeSecrets {
    /// Returns the passwords and tokens that the node sends to others, so that they can be removed from diagnostics.
    package func values(for configuration: NodeConfiguration) -> [String] {
        var logins = Array(credentials.byOrigin.values) + credentials.byPlace.values
        logins += proxies.compactMap(\.credential)
        logins += registries.values.flatMap(Self.logins)
        logins += configuration.moduleUpstreams.upstreams.compactMap { credentials.credential(for: $0.base) }
        var values = logins.flatMap { login in
            switch login {
            case .basic(let user, let password): [password, Base64.encode(Array("\(user):\(password)".utf8))]
            case .bearer(let token): [token]
            }
        }
        for rule in policy {
            if case .ask(let webhook) = rule.action, let token = webhook.token { values.append(token) }
        }
        if let enrollment = configuration.enrollment {
            values += [enrollment.login, enrollment.profile.secret]
        }
        if let enrollment = configuration.clientEnrollment {
            let logins = [enrollment.signedLogin, enrollment.profile.signedLogin, enrollment.profile.login]
            values += logins.compactMap(\.self)
        }
        return values
    }

    private static func logins(in credential: RegistryCredential) -> [UpstreamCredential] {
        switch credential {
        case .fixed(let login): [login]
        case .identityToken(let token): [.bearer(token: token)]
        case .helper, .ecr: []
        case .stored(_, _, let otherwise): logins(in: otherwise)
        case .byPath(let paths, let otherwise):
            (Array(paths.values) + [otherwise].compactMap(\.self)).flatMap(logins)
        }
    }
}

import Access
import Glibc
import HTTPFront
import OCIClient
import RegistryCore
import Support

/// The credentials of a request in a tunnel (Sources/Node/tunnels.md).
///
/// docker's classic image store learns how to authenticate only from `/v2/`, which must be answered without the WAN.
/// The node therefore names its own token service, whose token seals the client's login until the registry needs it.
enum TunnelCredentials: Sendable, Equatable {
    /// The client has a token of the node.
    case deferred(DeferredLogin)
    /// The `Authorization` header of a client that follows the registry's own challenges, if it sent one.
    case header(String?)

    /// Precedes the sealed fields. Outside a tunnel, it is an unknown authentication scheme.
    private static let scheme = "Tunnel"

    init(of request: Request, registry: String, sessions: SessionTokenIssuer) {
        let header = request.headers["Authorization"]
        self = .header(header)
        guard let header, header.hasPrefix("Bearer "),
            let sealed = sessions.open(String(header.dropFirst("Bearer ".count)), now: Int64(time(nil)))
        else { return }
        let fields = sealed.split(separator: " ", omittingEmptySubsequences: false).map(Self.decoded)
        guard fields.starts(with: [Self.scheme, registry]),
            let login = DeferredLogin(fields: Array(fields.dropFirst(2)))
        else { return }
        self = .deferred(login)
    }

    /// Returns a token that is valid only in tunnels to `registry`.
    static func seal(_ login: DeferredLogin, registry: String, sessions: SessionTokenIssuer) -> String {
        let fields = ([scheme, registry] + login.fields).map(PercentEncoding.encodeQuery)
        return sessions.seal(fields.joined(separator: " "), now: Int64(time(nil)))
    }

    /// Returns the login in a request for a token, or nil if the request is for the registry's own token service.
    /// - Parameter form: the request's query, or its body if it is a POST.
    static func login(in form: String, of request: Request) -> DeferredLogin? {
        var login = DeferredLogin()
        login.authorization = request.headers["Authorization"]
        var passwords: [String] = []
        for field in form.split(separator: "&") {
            let parts = field.replacing("+", with: " ").split(separator: "=", maxSplits: 1)
            guard parts.count == 2 else { continue }
            let value = decoded(parts[1])
            switch parts[0] {
            case "service" where value != RegistryToken.service: return nil
            case "scope": login.scopes += value.split(separator: " ").map(String.init)
            case "account", "username": login.account = value
            case "refresh_token": login.identityToken = value
            case "password": passwords.append(value)
            default: break
            }
        }
        if let password = passwords.first {
            login.authorization = "Basic " + Base64.encode("\(login.account):\(password)".utf8)
        }
        return login
    }

    private static func decoded(_ text: Substring) -> String {
        String(decoding: PercentEncoding.decode(text) ?? [], as: UTF8.self)
    }

    /// The header with which the node itself can identify the client.
    var authorization: String? {
        switch self {
        case .deferred(let login): login.authorization
        case .header(let header): header
        }
    }

    var isAnonymous: Bool {
        switch self {
        case .deferred(let login): login.isAnonymous
        case .header(let header): header == nil
        }
    }

    /// Whether the client has asked for the right to push.
    var isForPush: Bool {
        guard case .deferred(let login) = self else { return false }
        return login.scopes.contains { $0.split(separator: ":").last?.contains("push") == true }
    }

    /// Whether the secret is a token that some edgenode has issued.
    var isEdgenodeToken: Bool {
        let parts = (authorization ?? "").split(separator: " ", maxSplits: 1)
        guard parts.count == 2 else { return false }
        guard parts[0].lowercased() == "basic" else { return parts[1].hasPrefix(AccessToken.prefix) }
        let password = (Base64.decode(parts[1]) ?? []).drop { $0 != UInt8(ascii: ":") }.dropFirst()
        return password.starts(with: AccessToken.prefix.utf8)
    }

    /// The same request without the client's secrets.
    var anonymous: TunnelCredentials {
        guard case .deferred(let original) = self else { return .header(nil) }
        var login = DeferredLogin()
        login.scopes = original.scopes
        return .deferred(login)
    }
}

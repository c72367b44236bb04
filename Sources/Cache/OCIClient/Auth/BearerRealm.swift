import Support
import Upstream

/// A token service named in a registry's challenge, with the scopes to request.
struct BearerRealm: Sendable, Hashable {
    let url: UpstreamURL
    let service: String?
    /// The scopes to request, sorted.
    private(set) var scopes: [String]

    /// - Throws: `UpstreamFailure.unusable` if the realm is not a URL.
    /// - Parameter scope: the scope to use if the challenge names none. May be empty.
    init(
        _ challenge: AuthChallenge, of upstream: String, scope: String
    ) throws(UpstreamFailure) {
        let text = challenge.parameters["realm"] ?? ""
        do throws(UpstreamURLError) { url = try UpstreamURL(parsing: text) } catch {
            throw .unusable(
                upstream: upstream,
                reason: "invalid token service URL (realm) in the WWW-Authenticate header: \(error)")
        }
        service = challenge.parameters["service"].map { String($0.prefix(512)) }
        let named = challenge.parameters["scope"]?.split(separator: " ").prefix(8).map {
            String($0.prefix(1024))
        }
        scopes = (named?.isEmpty == false ? named ?? [] : scope.isEmpty ? [] : [scope]).sorted()
    }

    /// Returns the same service with another scope. Predicting the registry's challenge saves a round trip.
    func asking(for scope: String) -> BearerRealm {
        var realm = self
        realm.scopes = scope.split(separator: " ").map { String($0) }.sorted()
        return realm
    }

    /// Names the service in metrics, which anonymous callers read. Some registries put a repository's name into the path,
    /// so only a path of common words is kept.
    var publicBase: UpstreamURL {
        let common: Set<Substring> = ["auth", "jwt", "oauth2", "service", "token", "v2"]
        let isCommon = url.path.split(separator: "/").allSatisfy(common.contains)
        return UpstreamURL(origin: url.origin, path: isCommon ? url.path : "/token")
    }

    /// The URL for a GET token request.
    var question: UpstreamURL {
        let fields = (service.map { [("service", $0)] } ?? []) + scopes.map { ("scope", $0) }
        let query = [url.query].compactMap { $0 } + fields.map { "\($0)=\(PercentEncoding.encodeQuery($1))" }
        return UpstreamURL(origin: url.origin, path: url.path, query: query.joined(separator: "&"))
    }

    /// Returns the form to POST in exchange for an identity token.
    func form(refreshing token: String) -> String {
        let fields = [
            ("grant_type", "refresh_token"), ("refresh_token", token), ("client_id", "edgenode"),
            ("service", service ?? ""), ("scope", scopes.joined(separator: " ")),
        ]
        return fields.map { "\($0)=\(PercentEncoding.encodeQuery($1))" }.joined(separator: "&")
    }
}

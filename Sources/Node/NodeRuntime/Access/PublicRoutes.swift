import Access
import ClientConfig
import HTTPFront
import Identity
import NodeTrust
import RegistryCore

/// The routes that need no login from any address (docs/access.md#require-credentials-for-everything).
enum PublicRoutes {
    /// The routes for joining and logins check their own tokens.
    private static let paths: Set<String> = [
        "/healthz", "/readyz", ClientSetupInfo.path, ClientSetupInfo.path + "/", IdentityResponder.path,
        "/login",
        ClientJoinRequest.path, ClientProfile.path,
    ]
    private static let registryLoginPaths: Set<String> = ["/v2", "/v2/", "/v2/token"]

    /// Puts every other route behind a `LoginGate`, so that a new route is closed unless it is listed here or in `added`.
    static func closingOthers(_ routes: [Router.Route], except added: Set<String>, access: AccessRules)
        -> [Router.Route]
    {
        routes.map { route in
            if paths.contains(route.path) || added.contains(route.path) { return route }
            return route.wrapped { inner in
                guard registryLoginPaths.contains(route.path) else {
                    return LoginGate(inner, access: access) {
                        .text($0.status, $0.reason, headers: $0.headers)
                    }
                }
                return LoginGate(inner, access: access, loginPaths: registryLoginPaths) { denial in
                    var response = RegistryError(denial).response
                    RegistryResponses.finish(&response.headers, namespace: nil)
                    return response
                }
            }
        }
    }
}

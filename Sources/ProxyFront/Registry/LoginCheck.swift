import Access
import HTTPFront
import OCI
import OCIClient
import Upstream

/// Decides whether a login succeeds with credentials that match no user or token of this node
/// (docs/access.md).
struct LoginCheck: Sendable {
    /// The registries whose accounts may log in here; nil accepts all credentials without a check.
    let registries: [RegistryHost]?
    let connection: @Sendable (RegistryHost) -> RegistryConnection?
    let verifiedCredentials: VerifiedCredentialCache

    /// Returns the reason why the login fails, or nil if it succeeds.
    func refusal(of admission: Admission, _ request: Request) async -> AccessDenial? {
        guard let registries, let credential = admission.foreignCredential else { return nil }
        for registry in registries {
            guard let connection = connection(registry),
                let key = try? Repository(registry, RepositoryName("login"))
            else { continue }
            let isVerified = await verifiedCredentials.admits(credential, to: key, client: request.client) {
                () async throws(UpstreamFailure) in try await connection.proveLogin(credential)
            }
            if isVerified { return nil }
        }
        let names = registries.map(\.text).joined(separator: ", ")
        return .unauthorized(
            reason: "these credentials match no user or token of this node"
                + (registries.isEmpty ? "" : ", and \(names) rejected them or is unreachable")
                + ". Check the user name; a registry's accounts can log in if the registry is listed in access.login_registries"
        )
    }
}

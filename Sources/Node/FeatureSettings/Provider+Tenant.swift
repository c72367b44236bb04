import Access
import Support

extension Provider {
    /// The issuers that sign tokens for all of their customers, with the claims that identify one. The best is first.
    private static let tenantClaims: [String: [String]] = [
        "accounts.google.com": ["hd", "email", "sub"],
        "token.actions.githubusercontent.com": [
            "repository_owner_id", "repository_owner", "repository_id", "repository", "enterprise_id",
            "enterprise",
            "workflow_ref", "sub",
        ],
        "gitlab.com": [
            "namespace_id", "namespace_path", "project_id", "project_path", "groups", "groups_direct",
            "user_id",
            "user_login", "email", "sub",
        ],
        // Personal Microsoft accounts.
        "login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad/v2.0": ["oid", "sub"],
        "app.terraform.io": [
            "terraform_organization_id", "terraform_organization_name", "terraform_workspace_id", "sub",
        ],
        "agent.buildkite.com": ["organization_slug", "organization_id", "pipeline_id", "sub"],
    ]

    private var location: String {
        issuer.lowercased().split(separator: "/").drop { $0 == "https:" }.joined(separator: "/")
    }

    package var isGoogle: Bool { location == "accounts.google.com" }

    /// Whether the table accepts no token. In release 0.3.0, such a table was valid, and safe with rules for
    /// exact addresses, so it must not prevent the start.
    package var isDisabled: Bool { isGoogle && role == nil && missingTenantClaims != nil }

    /// Returns whether only a wildcard admits the address of a personal Google account. Such an account has no
    /// `hd`, and keeps its verified address after its owner has left the organization.
    package func isUnmanagedAccount(values: (String) -> [String]?) -> Bool {
        guard isGoogle, let patterns = conditions["email"], (values("hd") ?? []).isEmpty else { return false }
        let addresses: [String] = values("email") ?? []
        return !addresses.contains { patterns.contains($0) || $0.hasSuffix(".gserviceaccount.com") }
    }

    /// If strangers can get tokens that meet the conditions: the claims of which one must be required.
    package var missingTenantClaims: [String]? {
        guard let claims = Self.tenantClaims[location] else { return nil }
        let isLimited = claims.contains { claim in
            conditions[claim]?.allSatisfy { Self.namesOneTenant($0, claim: claim) } == true
        }
        return isLimited ? nil : claims
    }

    /// A wildcard may stand only within the tenant: `corp/*`, `organization:corp:*`, `*@corp.example`.
    private static func namesOneTenant(_ text: String, claim: String) -> Bool {
        let pattern = TextPattern(text)
        if pattern.isLiteral { return true }
        guard claim == "email" else {
            return pattern.beginning.contains(UInt8(ascii: "/"))
                || pattern.beginning.count(where: { $0 == UInt8(ascii: ":") }) > 1
        }
        let domain = String(text.drop { $0 != "@" }).lowercased()
        let shared = [
            "", "@gmail.com", "@googlemail.com", "@developer.gserviceaccount.com",
            "@appspot.gserviceaccount.com",
        ]
        return TextPattern(domain).isLiteral && !shared.contains(domain)
    }
}

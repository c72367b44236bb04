import Access
import FeatureSettings
import Gossip
import Support

extension IdentitySettings {
    /// - Parameter section: `[access]`.
    init(_ section: SectionReader) {
        self.init()
        loginLifetime = section.read(
            "login_lifetime", .duration(.seconds(1)...Duration.seconds(400 * 86_400)), or: loginLifetime)
        for text in section.read("login_keys", .strings, or: []) {
            if let key = try? NodeID(parsing: text) {
                loginKeys.append(key)
            } else {
                section.refuse("login_keys", "\"\(text)\" is not the output of `edgenode key`")
            }
        }
        for table in section.list("oidc") {
            let provider = Self.provider(table)
            if providers.contains(where: { $0.name == provider.name }) {
                table.refuse("name", "is listed twice")
            }
            providers.append(provider)
        }
    }

    /// In a pod, replaces the Kubernetes API's name in `keys_url` by its address. The node must not depend on the
    /// cluster's DNS server, whose image it serves.
    mutating func useKubernetesAddress(environment: [String: String]) {
        let server = KeepSettings.Kubernetes(environment: environment).server
        guard !server.isEmpty else { return }
        let names = ["kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local"]
        for index in providers.indices {
            guard let url = providers[index].keysURL, names.contains(url.origin.host), url.origin.port == 443,
                let direct = try? Provider.secureURL(server + "\(url)".dropFirst("\(url.origin)".count))
            else { continue }
            providers[index].keysURL = direct
        }
    }

    private static func provider(_ table: SectionReader) -> Provider {
        var provider = Provider()
        provider.name = table.read("name", .principalName, or: nil) ?? ""
        provider.issuer = table.read("issuer", .string, or: "")
        provider.audiences = table.read("audiences", .strings, or: [])
        for (claim, node) in table.pairs("claims", such: "{ repository_owner_id = \"123\" }") {
            do { provider.conditions[claim] = try SettingKind<[String]>.strings.read(node.value) } catch {
                table.report(node, "claims", "\(claim): \(error.message)")
            }
        }
        provider.userClaim = table.read("user_claim", .string, or: provider.userClaim)
        provider.groupsClaim = table.read("groups_claim", .string, or: provider.groupsClaim)
        provider.alwaysSendsGroups = table.read("always_sends_groups", .flag, or: false)
        let role = table.read("role", .role, or: .viewer)
        provider.role = table.has("role") ? role : nil
        for (key, path) in [("operators", \Provider.operators), ("admins", \Provider.admins)] {
            provider[keyPath: path] = table.read(key, .strings, or: [])
            guard
                let other = provider[keyPath: path].first(where: {
                    !$0.hasPrefix("group:\(provider.name)/") && !$0.hasPrefix("claim:\(provider.name)/")
                })
            else { continue }
            table.refuse(
                key, "\"\(other)\" must begin with group:\(provider.name)/ or claim:\(provider.name)/")
        }
        provider.discoveryURL = table.read("discovery_url", .string, or: "").nilIfEmpty
        let keys = table.read("keys_url", .string, or: "")
        provider.getsKeysFromParent = keys == "parent"
        provider.keysFile = table.read("keys_file", .path, or: nil)
        (provider.caFile, provider.tokenFile) = (
            table.read("ca_file", .path, or: nil), table.read("token_file", .path, or: nil)
        )
        provider.clientID = table.read("client_id", .string, or: "").nilIfEmpty
        provider.clientSecretFile = table.read("client_secret_file", .path, or: nil)
        provider.scopes = table.read("scopes", .strings, or: provider.scopes)
        table.finish()
        if !table.has("name") { table.refuse("name", "is missing; rules refer to the provider by it") }
        if provider.audiences.isEmpty, provider.clientID == nil {
            table.refuse("audiences", "is missing; set it, or client_id")
        }
        if let client = provider.clientID, provider.audiences.contains(client) {
            table.warn(
                "audiences",
                "contains the client_id, for which the tokens of other applications are refused; give workloads a separate audience"
            )
        }
        if !keys.isEmpty, provider.keysFile != nil {
            table.refuse("keys_file", "cannot be combined with keys_url")
        }
        if !keys.isEmpty, !provider.getsKeysFromParent {
            do { provider.keysURL = try Provider.secureURL(keys) } catch {
                table.refuse("keys_url", "\(error)")
            }
        }
        if let url = provider.discoveryURL {
            do { _ = try Provider.secureURL(url) } catch { table.refuse("discovery_url", "\(error)") }
            if provider.clientID == nil, !keys.isEmpty || provider.keysFile != nil {
                table.warn(
                    "discovery_url",
                    "has no effect, because the keys have another source and there is no client_id")
            }
        }
        if provider.issuer.isEmpty {
            table.refuse("issuer", "is missing; set it to the iss claim of the tokens")
        } else if keys.isEmpty, provider.keysFile == nil, provider.discoveryURL == nil {
            do { _ = try Provider.secureURL(provider.issuer) } catch { table.refuse("issuer", "\(error)") }
        }
        if provider.isDisabled {
            table.warn(
                "issuer",
                "also serves other customers, so this table is disabled; set claims to your domain (hd) or to exact addresses (email)"
            )
        } else if let claims = provider.missingTenantClaims {
            table.refuse(
                "claims",
                "does not name your organization, so other customers of this issuer could log in; "
                    + "require an exact value for one of: \(claims.joined(separator: ", "))")
        }
        return provider
    }
}

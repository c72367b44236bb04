/// Declares for every configuration key whether the head office may distribute it. A key that is missing here is
/// local, and fails `SettingScopeTests`.
///
/// Before you open a key, consider it together with all other open keys, on a node that has a registry, a module proxy
/// and Git repositories with credentials of its own.
extension SettingScope {
    /// The full standard name of each key, with its scope.
    static let keys: [(key: String, scope: SettingScope)] = [
        (SettingScope.everyNode, everyNodeKeys), (.withoutOwnSources, withoutOwnSourcesKeys),
        (.unrestricted, unrestrictedKeys), (.local, localKeys),
    ].flatMap { scope, tables in
        tables.flatMap { table, names in
            names.split(whereSeparator: \.isWhitespace).map { (key: "\(table).\($0)", scope: scope) }
        }
    }

    /// These keys tune the node or restrict access. On a node with private sources of its own, `OwnSources` limits what
    /// `access.rule` grants, and `HeadOfficeRoute` keeps the proxy away from those sources. Content that `keep` and
    /// `warm` fetch from them stays private.
    private static let everyNodeKeys: KeyValuePairs<String, String> = [
        "tls": "allow_http",
        "limits": """
        connections connections_per_address header_size request_size header_timeout idle_timeout stall_timeout
        shutdown_grace
        """,
        "store": """
        capacity high_water low_water reserved_free guaranteed_size minimum_free small_object_limit memory
        deduplicate_after deduplicate_sole_copies scrub_rate max_unused
        """,
        "bucket": "when_unreachable poll cache_for collect_after",
        "upstream": "proxy no_proxy connect_timeout first_byte_timeout stall_timeout",
        "bandwidth": "rate hours deltas metered",
        "warm": "name what at until platforms pin",
        "keep": "images after_last_use interval",
        "fleet": "platforms interval require_login",
        "go": "include exclude fresh_for miss_for first_byte_timeout fill_limit sumdb_wait git_capacity",
        "registry": "fresh_for serve_when_refused miss_for fill_limit complete_images",
        "cluster": "zone_order copies upload_rate upload_streams strict_expiry",
        "access": "status anonymous_networks require_login challenge request_rate",
        "access.rule": "content who grant",
        "policy": """
        registry repository tag digest module version action reason webhook timeout on_failure cache_for
        report_only minimum_age deny_vulnerable except allow_without_database
        """,
        "vulndb": "enabled refresh max_age",
        "log": "format level requests",
        "audit": "max_size keep",
        "metrics": "enabled",
    ]

    private static let withoutOwnSourcesKeys: KeyValuePairs<String, String> = [
        "upstream": "redirect_hosts only_redirect_hosts",
        "go": "upstreams private",
        "go.hosted": "modules push pull replicas require_replicas",
        "go.upstream": "url private",
        "registry": "default public hosts",
        "registry.upstream":
            "name url aliases rewrites library token_hosts pass_credentials push fresh_for freshness",
        "registry.hosted":
            "name push delete pull quota replicas require_replicas immutable_tags expire_untagged",
        "registry.hosted.retention": "repositories tags keep_last keep_pushed_within keep_pulled_within",
        "cluster": "seeds parent",
        "access": """
        login_registries trusted_proxies remember_for proven_for offline_grace plaintext_registry_credentials
        login_lifetime
        """,
        "vulndb": "url",
    ]

    private static let unrestrictedKeys: KeyValuePairs<String, String> = [
        "bucket": "region addressing",
        "keep": "kubernetes reuse_credentials",
        "sumdb": "name key url patterns",
        "access": "site_scope site_allow login_keys",
        "access.oidc": """
        name issuer audiences claims user_claim groups_claim always_sends_groups role operators admins
        discovery_url keys_url client_id scopes
        """,
        "import": "trusted_keys",
    ]

    private static let localKeys: KeyValuePairs<String, String> = [
        "node": "data_dir name listen",
        "tls": "certificate_file private_key_file names client_ca_file",
        "bucket": "url endpoint",
        "aws": "access_key_id secret_key_file role_arn web_identity_token_file sts_url metadata_url",
        "upstream": """
        parent parent_user parent_password_file parent_token_file proxy_user proxy_password_file netrc_file
        ca_files
        """,
        "keep": "pull_secrets api_server token_file ca_file",
        "fleet": "site labels trusted_keys report accept_settings unrestricted_settings trust_returns",
        "go.git": "modules url folder private",
        "go.upstream": "user password_file token_file",
        "registry": "docker_config containerd_hosts",
        "registry.upstream": """
        user password_file token_file credential_helper ecr ecr_region ecr_url ca_files client_certificate_file
        client_key_file
        """,
        "cluster": "listen advertise revocation_max_age join_token_file kubernetes_secret secret_file",
        "cluster.member": "key address zone roles",
        "access": "credentials_file",
        "access.oidc": "ca_file token_file client_secret_file keys_file",
        "access.user": "name role password_hash",
        "access.token": "name role sha256",
        "policy": "token_file signed_by_keys trusted_root_file",
        "policy.signed_by": "issuer identity source_repository",
        "webhook": "name url secret_file events repositories modules timeout max_queued alarm_after",
        "audit": "file",
    ]
}

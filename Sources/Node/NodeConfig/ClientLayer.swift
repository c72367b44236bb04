import NodeTrust
import Problems
import Upstream

/// The settings of a client node, which form a layer on top of its configuration files (Sources/Node/client-nodes.md).
struct ClientLayer {
    /// The origin that `config show` and errors name.
    static let source = "the settings of a client node"

    /// The environment variables that do not override this layer.
    static let replacedVariables = [
        "EDGENODE_NODE_LISTEN", "EDGENODE_UPSTREAM_PARENT", "EDGENODE_FLEET_SITE", "EDGENODE_FLEET_LABELS",
        "EDGENODE_FLEET_TRUSTED_KEYS",
    ]

    /// The values that the node's own settings can replace. The store is small because the site's nodes keep the copies,
    /// and no name is cached because they resolve each one.
    private static let defaults: [(table: String, key: String, value: String)] = [
        ("store", "capacity", "1 GiB"), ("store", "memory", "8 MiB"),
        ("registry", "fresh_for", "0s"), ("registry", "miss_for", "0s"),
        ("go", "fresh_for", "0s"), ("go", "miss_for", "0s"),
    ]

    /// The explicit settings that have no effect.
    let conflicts: [Problem]
    /// The layer as a root table, so that the sections validate it together with the explicit settings.
    let root: TOMLNode.Value

    /// - Parameters:
    ///   - enrollment: nil if it is corrupt. The node then has no way to reach its parent.
    ///   - explicit: the configuration without this layer.
    ///   - isSet: returns whether that configuration has the key with a path.
    init(_ enrollment: ClientEnrollment?, over explicit: NodeConfiguration, isSet: ([String]) -> Bool) {
        let profile = enrollment?.profile
        conflicts = Self.ignoredKeys(of: explicit, profile).map {
            Problem(.clientSettingIgnored, subject: $0)
        }

        let localRule = TOMLNode.Value.table(of: [
            "content": .strings(["*"]), "who": .strings(["network:127.0.0.0/8", "network:::1/128"]),
            "grant": .string("private"),
        ])
        let signers = Set(explicit.fleet.trustedKeys.map(\.description) + (profile?.signers ?? []))
        let forced = TOMLNode.Value.table(of: [
            "node": .table(of: ["listen": .strings(Self.loopback(of: explicit.node.listen))]),
            "upstream": .table(of: ["parent": .strings(["\(UpstreamOrigin.site)"])]),
            "fleet": .table(of: [
                "site": profile.map { .string($0.site) }, "labels": .strings(profile?.labels),
                "trusted_keys": .strings(signers.sorted()),
            ]),
            "access": .table(of: ["rule": .tables([localRule])]),
            "sumdb": isSet(["sumdb"]) ? nil : profile.map(Self.sumDatabases),
        ])
        var node = TOMLNode(value: forced ?? .table([:]))
        for (table, key, value) in Self.defaults where !isSet([table, key]) {
            node.set(TOMLNode(value: .string(value)), at: [table, key])
        }
        root = node.value
    }

    /// Keeps the ports.
    private static func loopback(of addresses: [ListenAddress]) -> [String] {
        var seen: Set<String> = []
        return addresses.map { $0.isLoopback ? "\($0)" : "127.0.0.1:\($0.port)" }.filter {
            seen.insert($0).inserted
        }
    }

    private static func sumDatabases(of profile: ClientProfile) -> TOMLNode.Value {
        let tables = profile.setup.sumDatabases.compactMap { database in
            TOMLNode.Value.table(of: [
                "name": .string(database.name), "key": .string(database.key),
                "patterns": .strings(profile.sumDatabasePatterns?[database.name]),
            ])
        }
        return .list(tables.map { TOMLNode(value: $0) })
    }

    private static func ignoredKeys(of explicit: NodeConfiguration, _ profile: ClientProfile?) -> [String] {
        let upstream = explicit.upstream
        let fleet = explicit.fleet
        let candidates = [
            ("the network address in node.listen", !explicit.node.listen.allSatisfy(\.isLoopback)),
            ("upstream.parent", !upstream.parents.isEmpty),
            ("registry.complete_images", !explicit.registry.completesImages),
            ("fleet.site", !fleet.site.isEmpty && fleet.site != profile?.site),
            ("fleet.labels", !Set(fleet.labels).isSubset(of: profile?.labels ?? [])),
            ("cluster.secret_file", explicit.cluster.secretFile != nil),
            ("cluster.join_token_file", explicit.cluster.joinTokenFile != nil),
            ("cluster.kubernetes_secret", explicit.cluster.kubernetesSecret != nil),
        ]
        return candidates.filter(\.1).map(\.0)
    }
}

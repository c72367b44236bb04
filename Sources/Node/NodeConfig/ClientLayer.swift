import NodeTrust
import Problems
import Upstream

/// The settings of a client node, which form a layer on top of its configuration files (Sources/Node/client-nodes.md).
struct ClientLayer {
    /// The origin that `config show` and errors name.
    static let source = "the settings of a client node"

    /// The values that the node's own settings can replace. The store is small because the site's nodes keep the copies,
    /// and no name is cached because they resolve each one.
    private static let defaults: [(table: String, key: String, value: String)] = [
        ("store", "capacity", "1 GiB"), ("store", "memory", "8 MiB"),
        ("registry", "fresh_for", "0s"), ("registry", "miss_for", "0s"),
        ("go", "fresh_for", "0s"), ("go", "miss_for", "0s"),
    ]

    /// The environment variables that do not override this layer.
    let replacedVariables: [String]
    /// The keys whose errors count even though this layer replaces the invalid value.
    let checkedKeys: [String]
    /// The explicit settings that have no effect.
    let conflicts: [Problem]
    /// The layer as a root table, so that the sections validate it together with the explicit settings.
    let root: TOMLNode.Value

    /// - Parameters:
    ///   - site: has the enrollment. If that is corrupt, the node has no way to reach its parent.
    ///   - explicit: the configuration without this layer.
    ///   - isSet: returns whether that configuration has the key with a path.
    init(_ site: NodeMode.Site, over explicit: NodeConfiguration, isSet: ([String]) -> Bool) {
        let profile = site.client?.profile
        let added = SectionLayers(for: site, over: explicit)
        replacedVariables = ["EDGENODE_NODE_LISTEN", "EDGENODE_UPSTREAM_PARENT"] + added.replacedVariables
        checkedKeys = ["node.listen"] + added.checkedKeys
        conflicts = Self.conflicts(of: explicit, added: added.conflicts)

        let localRule = TOMLNode.Value.table(of: [
            "content": .strings(["*"]), "who": .strings(["network:127.0.0.0/8", "network:::1/128"]),
            "grant": .string("private"),
        ])
        let first: KeyValuePairs<String, TOMLNode.Value?> = [
            "node": .table(of: ["listen": .strings(Self.loopback(of: explicit.node.listen))]),
            "upstream": .table(of: ["parent": .strings(["\(UpstreamOrigin.site)"])]),
        ]
        let last: KeyValuePairs<String, TOMLNode.Value?> = [
            "access": .table(of: ["rule": .tables([localRule])]),
            "sumdb": isSet(["sumdb"]) ? nil : profile.map(Self.sumDatabases),
        ]
        let forced = TOMLNode.Value.table(inOrder: Array(first) + added.tables + Array(last))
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

    private static func conflicts(of explicit: NodeConfiguration, added: [Problem]) -> [Problem] {
        func ignored(_ keys: KeyValuePairs<String, Bool>) -> [Problem] {
            keys.filter(\.value).map { Problem(.clientSettingIgnored, subject: $0.key) }
        }
        let first = ignored([
            "the network address in node.listen": !explicit.node.listen.allSatisfy(\.isLoopback),
            "upstream.parent": !explicit.upstream.parents.isEmpty,
            "registry.complete_images": !explicit.registry.completesImages,
        ])
        let last = ignored([
            "cluster.secret_file": explicit.cluster.secretFile != nil,
            "cluster.join_token_file": explicit.cluster.joinTokenFile != nil,
            "cluster.kubernetes_secret": explicit.cluster.kubernetesSecret != nil,
        ])
        return first + added + last
    }
}

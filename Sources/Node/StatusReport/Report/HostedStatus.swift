import Support

/// The health of the images and modules that were pushed to a node or its replicas (docs/hosting.md).
public struct HostedStatus: Sendable, Codable, Equatable {
    /// The first entries of a list, and the length of the whole list.
    public struct List: Sendable, Codable, Equatable {
        public var total: Int
        public var items: [Item]

        package init(total: Int = 0, items: [Item] = []) { (self.total, self.items) = (total, items) }
    }

    public struct Item: Sendable, Codable, Equatable {
        /// A tag, an untagged manifest or a module version; in `unconfigured`, a repository or a module path.
        public var name: String
        /// The number of reachable nodes that store the least replicated part. Nil in `unconfigured`.
        public var replicas: Int?
        public var wantedReplicas: Int?
        /// The name in the store, which decides who may see `name`. It is not encoded.
        package var storeName: String?

        private enum CodingKeys: String, CodingKey { case name, replicas, wantedReplicas }

        package init(name: String, replicas: Int? = nil, wantedReplicas: Int? = nil) {
            (self.name, self.replicas, self.wantedReplicas) = (name, replicas, wantedReplicas)
        }
    }

    /// A problem and what to do about it.
    public struct Notice: Sendable, Codable, Equatable, CustomStringConvertible {
        public var text: String
        public var remedy: String

        package init(_ text: String, remedy: String) { (self.text, self.remedy) = (text, remedy) }

        public var description: String { remedy.isEmpty ? text : "\(text); \(remedy)" }
    }

    /// False until the peers have been asked after a start. The next three lists are nil until then.
    public var isKnown: Bool
    /// Content of which some part is on no node.
    public var missing: List?
    /// Content of which some part is on no reachable node, but may be on an unreachable one.
    public var unavailable: List?
    /// Content that can be pulled, but has fewer replicas than its table asks for.
    public var underReplicated: List?
    /// The repositories and modules that have content in the store but no table in the configuration.
    public var unconfigured = List()
    /// True if `unconfigured` lists content in a bucket, which other nodes may serve.
    public var isUnconfiguredShared: Bool?
    /// The reason why changes from peers cannot be written to the log of hosted content.
    public var logFailure: String?
    /// Settings that do not have the effect that they ask for.
    public var warnings: [Notice] = []

    package init(isKnown: Bool) { self.isKnown = isKnown }

    /// Replaces a name that the caller may not see.
    static let hiddenName = "(private)"
}

/// The wording that the status, the status page, `doctor`, `verify` and the alarms share.
extension HostedStatus {
    package static let lossRemedy =
        "push or publish it again, or restore it from a backup with `edgenode restore DIR`"

    /// The totals, in one line.
    package var summary: String {
        guard isKnown, let missing, let unavailable, let underReplicated else {
            return "health is unknown until the peers have been asked"
        }
        return
            "\(missing.total) missing, \(unavailable.total) unavailable, \(underReplicated.total) under-replicated"
    }

    /// The conditions that make pulls fail or lose changes.
    package var problems: [Notice] {
        [
            missing.flatMap(Self.notice(missing:)), unavailableNotice,
            logFailure.map {
                Notice(
                    "cannot write the log of hosted content: \($0)",
                    remedy: "free disk space or repair the disk")
            },
        ].compactMap(\.self)
    }

    /// The conditions under which all content is served, but is less safe than the operator may assume.
    package var cautions: [Notice] {
        let short = underReplicated?.names.map {
            Notice(
                "hosted content has too few replicas: \($0)",
                remedy:
                    "if this persists, check that enough nodes are running with the same table, the cluster role `private` and free space"
            )
        }
        return [short, unconfiguredNotice].compactMap(\.self) + warnings
    }

    package static func notice(missing: List) -> Notice? {
        missing.names.map { Notice("hosted content is missing: \($0)", remedy: lossRemedy) }
    }

    package var unavailableNotice: Notice? {
        unavailable?.names.map {
            Notice(
                "hosted content is on no reachable node: \($0)",
                remedy: "start or reconnect the other nodes; if they are lost, \(Self.lossRemedy)")
        }
    }

    package var unconfiguredNotice: Notice? {
        unconfigured.names.map {
            Notice(
                "hosted content is kept, but has no [[registry.hosted]] or [[go.hosted]] table: \($0)",
                remedy: isUnconfiguredShared == true
                    ? "it is in the bucket, where other nodes may use it; add the table, or check bucket.url and `edgenode bucket owners`"
                    : "restore the table (`edgenode restore` brings back a lost conf.d/setup.toml); only if the content is obsolete, delete it with `edgenode rm --yes NAME`"
            )
        }
    }
}

extension HostedStatus.List {
    /// The first few visible names and the number of the others, or nil if the list is empty.
    package var names: String? {
        guard total > 0 else { return nil }
        let shown = items.map(\.name).filter { $0 != HostedStatus.hiddenName }.prefix(5)
        guard !shown.isEmpty else { return "\(pluralize(total, "private name"))" }
        return shown.joined(separator: ", ") + (total > shown.count ? " and \(total - shown.count) more" : "")
    }
}

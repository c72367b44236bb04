import Problems
import Support

/// The health of the images and modules that were pushed to a node or its replicas (docs/hosting/hosting.md).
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

        package init(_ problem: Problem) { self.init(problem.text, remedy: problem.remedy) }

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

extension HostedStatus {
    /// The totals, in one line.
    package var summary: String {
        guard isKnown, let missing, let unavailable, let underReplicated else {
            return "health is unknown until the peers have been asked"
        }
        return
            "\(missing.total) missing, \(unavailable.total) unavailable, \(underReplicated.total) under-replicated"
    }

    /// The problems that the lists of content amount to, the most severe first.
    package var contentProblems: [Problem] {
        [
            missing.flatMap(Self.problem(missing:)), unavailableProblem, underReplicatedProblem,
            unconfiguredProblem,
        ]
        .compactMap(\.self)
    }

    /// Rewords the problems that list hosted content with the names in this status, which a viewer may see.
    package func naming(_ problems: [Problem]) -> [Problem] {
        let codes: [ProblemCode] = [
            .hostedContentMissing, .hostedContentUnavailable, .hostedContentUnderReplicated,
        ]
        let visible = contentProblems
        return problems.map { problem in
            guard codes.contains(where: problem.has) else { return problem }
            // The registry can be a moment ahead of the lists.
            let facts = visible.first { $0.code == problem.code }?.facts ?? ["names": Self.hiddenName]
            return Problem(
                code: problem.code, severity: problem.severity, subject: "", facts: facts,
                since: problem.since)
        }
    }

    package static func problem(missing: List) -> Problem? {
        missing.names.map { Problem(.hostedContentMissing, ["names": $0]) }
    }

    private var unavailableProblem: Problem? {
        unavailable?.names.map { Problem(.hostedContentUnavailable, ["names": $0]) }
    }

    private var underReplicatedProblem: Problem? {
        underReplicated?.names.map { Problem(.hostedContentUnderReplicated, ["names": $0]) }
    }

    private var unconfiguredProblem: Problem? {
        guard let names = unconfigured.names else { return nil }
        return isUnconfiguredShared == true
            ? Problem(.bucketContentUnconfigured, ["names": names])
            : Problem(.hostedContentUnconfigured, ["names": names])
    }
}

/// For `verify`, and for the status of a node that is too old to list its problems.
extension HostedStatus {
    /// The conditions that make pulls fail or lose changes.
    package var problems: [Notice] {
        let ofLog = logFailure.map { [Problem(.hostedLogUnwritable, ["reason": $0])] } ?? []
        return (contentProblems.errors + ofLog).map { Notice($0) }
    }

    /// The conditions under which all content is served, but is less safe than the operator may assume.
    package var cautions: [Notice] {
        contentProblems.filter { $0.severity == .warning }.map { Notice($0) } + warnings
    }

    package static func notice(missing: List) -> Notice? { problem(missing: missing).map { Notice($0) } }

    package var unavailableNotice: Notice? { unavailableProblem.map { Notice($0) } }

    package var unconfiguredNotice: Notice? { unconfiguredProblem.map { Notice($0) } }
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

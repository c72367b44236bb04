/// Something that needs an operator's attention: a present condition, or an event (docs/reference/problems.md).
package struct Problem: Sendable, Hashable, Codable, CustomStringConvertible {
    /// Two problems with the same identity are one problem, whose facts have changed.
    package struct Identity: Sendable, Hashable {
        package let code: String
        package let subject: String
    }

    /// An enrolled node, by the names that the head office's commands take.
    package struct SiteNode: Sendable, Equatable {
        package let site: String
        package let node: String

        package init(site: String, node: String) {
            self.site = site
            self.node = node
        }
    }

    package let code: String
    package let severity: Severity
    /// What has the problem, such as an image or a rollout. Empty if it is the node as a whole.
    package let subject: String
    /// The values that the wording needs besides `{subject}`. Text from an error is always the fact `reason`, which is
    /// the only one that a report may shorten.
    package let facts: [String: String]
    /// When the problem began, in seconds since 1970. Nil until a registry has it, or if its node does not say.
    package var since: Int64?
    package private(set) var text = ""
    package private(set) var remedy = ""

    package init(_ code: ProblemCode, subject: String = "", _ facts: [String: String] = [:]) {
        self.init(code: code.name, severity: code.severity, subject: subject, facts: facts)
    }

    /// Creates a problem that another process has reported. Its code may be from a later release.
    package init(
        code: String, severity: Severity, subject: String, facts: [String: String], since: Int64? = nil
    ) {
        self.code = code
        self.severity = severity
        self.subject = subject
        self.facts = facts
        self.since = since
        word(for: nil)
    }

    package var identity: Identity { Identity(code: code, subject: subject) }

    /// Nil if the code is from a later release.
    package var definition: ProblemCode? { ProblemCatalog.code(named: code) }

    package var description: String { remedy.isEmpty ? text : "\(text); \(remedy)" }

    package func has(_ other: ProblemCode) -> Bool { code == other.name }

    /// Returns the problem in the catalog's words.
    /// - Parameter node: the enrolled node that has the problem. Nil selects the remedy for the node's own machine.
    package func worded(for node: SiteNode?) -> Problem {
        var worded = self
        worded.word(for: node)
        return worded
    }

    private mutating func word(for node: SiteNode?) {
        var values = facts
        values["subject"] = subject
        guard let definition else {
            let known = values.filter { !$0.value.isEmpty }.sorted { $0.key < $1.key }
            text = ([code] + known.map { "\($0.key): \($0.value)" }).joined(separator: ", ")
            remedy = "upgrade edgenode here to see the remedy"
            return
        }
        text = definition.text.filled(with: values)
        remedy = definition.remedy.filled(with: values)
        if let node, let siteRemedy = definition.siteRemedy {
            values["site"] = node.site
            values["node"] = node.node
            remedy = siteRemedy.filled(with: values)
        }
    }

    /// Returns the problem as a caller sees it who may not read the names of content.
    package func hidingFacts(behind placeholder: String) -> Problem {
        definition?.isPublic == true ? self : withoutFacts(remedy: placeholder)
    }

    /// Returns the problem with nothing but its code's summary.
    package func withoutFacts(remedy: String) -> Problem {
        var hidden = Problem(code: code, severity: severity, subject: "", facts: [:], since: since)
        hidden.text = definition?.summary ?? code
        hidden.remedy = remedy
        return hidden
    }
}

extension Sequence<Problem> {
    /// The problems with the most severe first. The order depends on nothing but the problems.
    package var mostSevereFirst: [Problem] {
        sorted { left, right in
            guard left.severity == right.severity else { return left.severity > right.severity }
            return (left.code, left.subject, left.text) < (right.code, right.subject, right.text)
        }
    }

    /// The problems that make a node or a site unhealthy, which excludes warnings and events.
    package var errors: [Problem] { filter { $0.severity >= .error } }
}

/// One kind of problem, with its wording. The sections of `ProblemCatalog` declare all of them.
package struct ProblemCode: Sendable {
    /// The stable name in JSON, metrics and reports, such as `settings_reverted`.
    package let name: String
    package let severity: Problem.Severity
    /// Says what is wrong without any facts. It heads a group of problems, and is all that an anonymous caller reads.
    package let summary: String
    package let text: MessageTemplate
    package let remedy: MessageTemplate
    /// Replaces `remedy` for an enrolled node, if the head office can apply the remedy. It may use `{site}` and `{node}`.
    package let siteRemedy: MessageTemplate?
    /// Whether the subject and the facts never name content, clients or users, so that anybody may read them.
    package let isPublic: Bool

    package init(
        _ name: String, _ severity: Problem.Severity, summary: String, text: MessageTemplate,
        remedy: MessageTemplate,
        siteRemedy: MessageTemplate? = nil, isPublic: Bool = false
    ) {
        self.name = name
        self.severity = severity
        self.summary = summary
        self.text = text
        self.remedy = remedy
        self.siteRemedy = siteRemedy
        self.isPublic = isPublic
        ProblemCatalog.register(self)
    }
}

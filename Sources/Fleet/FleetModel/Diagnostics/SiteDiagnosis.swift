import StatusModel

/// The result of a `DiagnosticQuery`. The texts come from the site, so they must be escaped before they are shown.
package struct SiteDiagnosis: Codable, Sendable, Equatable {
    package enum State: String, Codable, Sendable {
        case answered
        case offline
        /// The node has not joined with a site token.
        case adopted
        /// The node's release has no remote diagnostics.
        case unsupported
        /// No node of the site is connected to the head office itself.
        case indirect
        case timeout
        /// The node has refused the request, or has sent an invalid answer.
        case failed
    }

    package struct Node: Codable, Sendable, Equatable {
        package let name: String
        package let key: String
        package private(set) var state: State
        /// Why there is no answer.
        package private(set) var detail: String?
        package private(set) var findings: [Finding]?
        package private(set) var lines: [LogLine]?
        package private(set) var truncated: Bool?

        package init(name: String, key: String, state: State, detail: String) {
            self.name = name
            self.key = key
            self.state = state
            self.detail = detail
        }

        package init(name: String, key: String, answer: DiagnosticAnswer) {
            self.name = name
            self.key = key
            state = answer.failure == nil ? .answered : .failed
            detail = answer.failure
            guard state == .answered else { return }
            findings = answer.findings
            lines = answer.lines
            truncated = answer.truncated
        }
    }

    package let site: String
    package let nodes: [Node]

    package init(site: String, nodes: [Node]) {
        self.site = site
        self.nodes = nodes
    }
}

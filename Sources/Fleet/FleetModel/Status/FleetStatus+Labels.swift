import Support

// The wording that the commands and the pages share.

extension FleetStatus {
    /// The number of sites in each state, such as "999 sites: 3 offline, 24 with problems, 972 ok".
    package var stateSummary: String {
        let counts = State.allCases.compactMap { state -> String? in
            let count = sites.count { $0.state == state }
            return count == 0 ? nil : "\(count) \(state == .problem ? "with problems" : state.rawValue)"
        }
        return "\(pluralize(sites.count, "site")): \(counts.joined(separator: ", "))"
    }

    /// For example, "43 client nodes: 40 on, 3 off". Nil if there are none.
    package var clientNodeSummary: String? {
        var all = ClientNodes()
        for counts in sites.compactMap(\.clientNodes) {
            all.on += counts.on
            all.off += counts.off
            all.unknown += counts.unknown
        }
        return all.count == 0 ? nil : "\(pluralize(all.count, "client node")): \(all.label)"
    }
}

extension FleetStatus.Summary {
    /// Returns a revision's number with its tag, such as "4 (till:1.4)", or only the number if the tag is unknown or hidden.
    package func label(ofRevision number: Int) -> String {
        "\(number)" + (tags?.last { $0.revision == number }.map { " (\($0.tag))" } ?? "")
    }
}

extension RolloutProgress {
    /// - Parameter rollout: has the tags. A site's own node has none.
    package func activeLabel(in rollout: FleetStatus.Summary?) -> String {
        guard let activeRevision else { return state == .pending ? "unknown" : "none" }
        return rollout?.label(ofRevision: activeRevision) ?? "\(activeRevision)"
    }

    /// The number of clients that have pulled the active revision.
    package var clientsLabel: String { clients.map(String.init) ?? "unknown" }

    /// The active revision, and the clients' pulls and the program's result if the site reports them.
    package func facts(in rollout: FleetStatus.Summary) -> [String] {
        var facts = ["active: \(activeLabel(in: rollout))"]
        if let clients { facts.append("pulled by \(pluralize(clients, "client"))") }
        if let run { facts.append("program \(run.state.rawValue)") }
        if let clientRuns { facts.append(clientRuns.summary) }
        return facts
    }
}

import FleetModel

/// What has really happened on one of a site's nodes.
struct NodeHistory {
    /// Who has made a revision active.
    enum Cause { case headOffice, siteRollback, undo }

    struct Activation {
        let revision: Rollout
        let builds: BuildSet
        let cause: Cause
        /// Whether the node has given it up while it was allowed to.
        var isGivenUp = false
        /// Whether a rollback at the site has left it.
        var isLeft = false
        /// Whether its program has failed on this node.
        var hasFailed = false

        var name: String { revision.name }
        var content: Rollout.Content { revision.content }
    }

    /// By the rollout's name, and oldest first.
    var activations: [String: [Activation]] = [:]
    /// The last activation of each rollout.
    private(set) var active: [String: Activation] = [:]
    /// The rollouts whose newest list on this node targets the site.
    private(set) var targeted: Set<String> = []
    /// The rollouts that have not targeted the site at some time since their last successful attempt.
    var lapsed: Set<String> = []
    /// The rollouts that have switched their tags, unless a decision at the site has followed.
    var switched: Set<String> = []
    /// The builds that the node lacks without fault, because they were corrupted or a neighbor has chosen them.
    var excused = BuildSet()
    /// What was held after the previous step.
    var held = BuildSet()
    /// The store's count of changes at the last check.
    var checkedChanges = 0
    /// The builds that each rollout has ever had active.
    var everActive: [String: BuildSet] = [:]

    /// Whether a restored head office has given one number to two revisions that were both active here. A node records
    /// the results of programs by that number.
    func hasRepeatedNumbers(of name: String) -> Bool {
        let revisions = (activations[name] ?? []).map(\.revision)
        return Set(revisions.map(\.revision)).count < Set(revisions.map(\.id)).count
    }

    mutating func activate(_ revision: Rollout, _ cause: Cause) {
        let name = revision.name
        var earlier = activations[name] ?? []
        if cause == .siteRollback, let last = earlier.last, last.revision.id > revision.id {
            for index in earlier.indices where earlier[index].revision.id == last.revision.id {
                earlier[index].isLeft = true
            }
        }
        var activation = Activation(revision: revision, builds: revision.content.builds, cause: cause)
        activation.hasFailed = earlier.contains {
            $0.revision.id == revision.id && $0.hasFailed && !$0.isGivenUp
        }
        activations[name] = earlier + [activation]
        active[name] = activation
        if cause != .headOffice { switched.remove(name) }
        everActive[name, default: BuildSet()] += activation.builds
    }

    mutating func noteRun(of name: String, with builds: BuildSet, _ result: RunHistory.Result) {
        guard var all = activations[name] else { return }
        for index in all.indices where all[index].builds == builds && result != .postponed {
            all[index].hasFailed = result == .failed && all[index].revision.id == active[name]?.revision.id
        }
        activations[name] = all
    }

    mutating func noteTargets(of lists: some Sequence<Rollout>, at site: SiteIdentity) {
        for list in lists {
            if list.targets(site) {
                targeted.insert(list.name)
            } else if targeted.remove(list.name) != nil {
                lapsed.insert(list.name)
            }
        }
    }

    mutating func release(_ name: String) {
        active[name] = nil
        activations[name] = nil
        switched.remove(name)
    }
}

/// What a node really served when it sent a report.
struct NodeObservation {
    /// The contents that are active, with their tags switched and their layers stored.
    var served: [String: Rollout.Content] = [:]
    /// The rollouts for which an operator has made a decision at the site that no attempt has reported yet.
    var unreported: Set<String> = []
    /// The rollouts that have a runner whose program has not succeeded with the served content.
    var unproven: Set<String> = []

    func mayBeComplete(_ list: Rollout) -> Bool {
        served[list.name] == list.content || unreported.contains(list.name)
    }
}

import FleetModel

/// What the head office tells an enrolled site about itself.
struct SimulatedProfile: Equatable {
    var site: SiteIdentity
    /// Counts the changes of `site config`.
    var settingsVersion: UInt64 = 0
}

/// A report with its list of client nodes.
struct SimulatedReport {
    let signed: SignedReport
    let clientNodes: ClientNodeList?
    /// The truth about the sender at that moment. Only the invariants read it.
    let observation: NodeObservation
}

struct SimulatedReply {
    var lists: [Rollout]
    var profile: SimulatedProfile?
    var records: [String: ReleaseRecord] = [:]

    /// - Parameter lists: all that the sender has.
    init(to report: NodeReport, lists: [String: Rollout], profile: SimulatedProfile? = nil) {
        let offers = SyncReply(to: report, sequence: 0, rollouts: lists.values).offers
        self.lists = offers.keys.sorted().compactMap { lists[$0] }
        self.profile = profile
    }
}

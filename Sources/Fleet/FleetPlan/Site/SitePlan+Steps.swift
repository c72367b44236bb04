import Bandwidth
import FleetModel
import Gossip
import Support

/// What a node knows about itself and its site at one moment.
package struct SiteView: Sendable {
    package var node: NodeID
    package var name: String
    package var site: SiteIdentity
    package var acceptsSettings = true
    /// The other nodes of the zone that are up, and that can be replicas.
    package var neighbors: [NodeID] = []
    /// The site's local time. While it is unknown, all windows are closed.
    package var time: WeekTime?
    /// The saved records of all rollouts, by name.
    package var records: [String: InstalledRollout] = [:]
    /// What the site knows now about the programs of the plan's rollout.
    package var runs = RunResults()
    /// The revision of that rollout that `SiteAgreement` has found in another record of the site.
    package var leadingRevision: Rollout?

    package init(node: NodeID, name: String, site: SiteIdentity) {
        self.node = node
        self.name = name
        self.site = site
    }

    package func isOpen(_ window: WeekHours?) -> Bool {
        window.map { window in time.map(window.contains) ?? false } ?? true
    }

    /// The nodes of a zone agree on the replicas by ranking those that are up.
    package func isReplica(of revision: Rollout) -> Bool {
        guard let count = revision.delivery.replicas else { return true }
        func rank(_ node: NodeID) -> Digest { Digest(of: node.bytes + revision.name.utf8) }
        return neighbors.count { rank($0) < rank(node) } < count
    }
}

/// A plan whose steps the site's driver performs, one at a time.
package protocol RolloutPlan: Sendable {
    /// - Parameters:
    ///   - outcome: that of the last step, or `done` at the start.
    ///   - view: as it is after that step.
    mutating func next(after outcome: SitePlan.Outcome, _ view: SiteView) -> SitePlan.Step
    /// Returns what to report for the progress of a download, or nil for nothing.
    func report(of progress: RolloutProgress) -> RolloutProgress?
    /// Whether the window allows the revision's content to be downloaded now.
    func mayDownload(_ view: SiteView) -> Bool
}

extension SitePlan {
    /// What the driver does next. Unless noted, a step results in `Outcome.done` or in a failure.
    package indirect enum Step: Sendable, Equatable {
        case check(Check, Rollout)
        /// Replaces the rollout's holds: of the first contents with their tags, and of the pending one without.
        case hold([Rollout.Content], pending: Rollout.Content?)
        /// Fetches the missing manifests. Results in `Outcome.survey`.
        case survey(Rollout)
        /// Results in `Outcome.space`.
        case measureSpace
        /// Results in `Outcome.gains`, without releasing anything. Content that the other revision shares is no gain.
        case measureGains([[Rollout]], for: Rollout)
        /// Removes the revisions from the records of their rollouts with `InstalledRollout.releasing`, and ends their holds.
        case giveUp([Rollout])
        /// Starts counting the revision's traffic, unless an earlier attempt has.
        case countTransfer(Rollout, plainBytes: Int64)
        /// Fetches the parts that the last survey lacks, until the window closes. Results in `Outcome.survey`.
        case fetch(Rollout, during: WeekHours?)
        /// Fetches the attachments, such as signatures. They are optional, so this does not fail.
        case fetchAttachments(Rollout.Content)
        /// Does not fail either: clients fetch a foreign layer from its own URL if the registry does not have it.
        case fetchForeignLayers(during: WeekHours?)
        /// Points the tags that these contents name at their winners in `SharedTags`, in one transaction. It leaves out a
        /// winner whose manifests are not all stored. Results in `Outcome.tags`.
        case switchTags(of: [Rollout.Content], activating: Rollout? = nil)
        case save(InstalledRollout?)
        /// Records that this machine is no longer new to the rollout.
        case endFirstInstall
        /// The result of the attempt. No step follows.
        case finish(RolloutProgress)
    }

    package enum Check: Sendable {
        /// No operator's pin keeps a tag that the revision would move.
        case pins
        /// The distributed settings are valid on this node.
        case settings
        /// The policy allows the names. Content is fetched by digest, so rules for tags would otherwise go unnoticed.
        case policy
        /// The images meet the policy's requirements, also those that were stored before.
        case requirements
        /// The modules have the head office's checksums.
        case checksums
        /// Clients can pull the content through the node's listener.
        case clients
    }

    package enum Outcome: Sendable {
        case done
        case survey(Survey)
        case space(Space)
        /// The bytes that become free by giving up the first group of revisions, the first two, and so on.
        case gains([Int64])
        case tags(SharedTags.Standing)
        case failed(String)
        /// The policy has refused the content.
        case denied(String)
    }

    /// What the store has of a revision.
    package struct Survey: Sendable {
        package var isComplete = true
        package var totalBytes: Int64 = 0
        package var missingBytes: Int64 = 0
        /// The disk space that the missing parts need.
        package var neededBytes: Int64 = 0
        package var lacksForeignLayers = false
        /// Whether the neighbors have all missing parts. Only a rollout with a number of replicas needs this.
        package var isAtNeighbors = false

        package init() {}

        package func progress(_ state: RolloutProgress.State, _ detail: String? = nil) -> RolloutProgress {
            var progress = RolloutProgress(state, detail)
            progress.bytes = totalBytes - missingBytes
            progress.totalBytes = totalBytes
            return progress
        }

        func waiting(forWindowOf revision: Rollout) -> RolloutProgress {
            progress(.waiting, "for the window \(revision.delivery.window ?? "")")
        }
    }

    /// The bytes that eviction can free or that are free already. They are negative if the held content exceeds a limit.
    package struct Space: Sendable {
        let forContent: Int64
        let besideDeltas: Int64

        /// - Parameters:
        ///   - forContent: within the store's capacity.
        ///   - besideDeltas: on the disk, less the temporary files of deltas, which may exceed the capacity.
        package init(forContent: Int64, besideDeltas: Int64) {
            self.forContent = forContent
            self.besideDeltas = besideDeltas
        }

        func fits(_ bytes: Int64) -> Bool { bytes <= max(0, forContent) }

        func fitsWithDeltas(_ bytes: Int64) -> Bool { fits(bytes) && (bytes == 0 || bytes <= besideDeltas) }

        func adding(_ bytes: Int64) -> Space {
            Space(forContent: forContent + bytes, besideDeltas: besideDeltas + bytes)
        }
    }
}

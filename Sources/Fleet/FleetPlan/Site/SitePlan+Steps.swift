import Bandwidth
import FleetModel
import Gossip

/// What a node knows about itself and its site at one moment.
package struct SiteView: Sendable {
    package var node: NodeID
    package var name: String
    package var site: SiteIdentity
    package var acceptsSettings = true
    /// The other nodes of the zone that are up.
    package var neighbors: [NodeID] = []
    /// The site's local time. While it is unknown, all windows are closed.
    package var time: WeekTime?

    package init(node: NodeID, name: String, site: SiteIdentity) {
        self.node = node
        self.name = name
        self.site = site
    }

    package func isOpen(_ window: WeekHours?) -> Bool {
        window.map { window in time.map(window.contains) ?? false } ?? true
    }
}

extension SitePlan {
    /// What the driver does next. Unless noted, a step results in `Outcome.done` or in a failure.
    package indirect enum Step: Sendable, Equatable {
        case check(Check, Rollout.Content)
        /// Replaces the rollout's holds: of the first contents with their tags, and of the pending one without.
        case hold([Rollout.Content], pending: Rollout.Content?)
        /// Fetches the missing manifests. Results in `Outcome.survey`.
        case survey(Rollout)
        /// Results in `Outcome.space`.
        case measureSpace
        /// Starts counting the revision's traffic, unless an earlier attempt has.
        case countTransfer(Rollout, plainBytes: Int64)
        /// Fetches the parts that the last survey lacks, until the window closes. Results in `Outcome.survey`.
        case fetch(Rollout, during: WeekHours?)
        /// Fetches the attachments, such as signatures. They are optional, so this does not fail.
        case fetchAttachments(Rollout.Content)
        /// Does not fail either: clients fetch a foreign layer from its own URL if the registry does not have it.
        case fetchForeignLayers(during: WeekHours?)
        /// Points all tags of the content at their digests, in one transaction.
        case switchTags(Rollout.Content)
        case save(InstalledRollout?)
        /// Records that this machine is no longer new to the rollout.
        case endFirstInstall
        case report(RolloutProgress)
        /// The result of the attempt. No step follows.
        case finish(RolloutProgress)
    }

    package enum Check: Sendable {
        /// No other rollout or pin has one of the tags at another digest.
        case tags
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
    }

    /// The bytes that eviction can free or that are free already.
    package struct Space: Sendable {
        let forContent: Int64
        let besideDeltas: Int64

        /// - Parameters:
        ///   - forContent: within the store's capacity.
        ///   - besideDeltas: on the disk, less the temporary files of deltas, which may exceed the capacity.
        package init(forContent: Int64, besideDeltas: Int64) {
            self.forContent = max(0, forContent)
            self.besideDeltas = besideDeltas
        }
    }
}

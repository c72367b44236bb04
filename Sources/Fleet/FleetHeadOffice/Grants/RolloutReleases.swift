import Access
import FleetModel
import FleetPlan
import FleetSite
import GoModule
import OCI
import Prefetch
import Support

/// The known revisions of a rollout, indexed for access checks.
///
/// They include the whole history, because a site that was offline has only an old release as the base for deltas.
struct RolloutReleases: Sendable {
    struct Revision: Sendable {
        /// The revision with the highest rank decides what a tag points to: one in effect, or else the latest good one.
        let rank: (Int, UInt64)
        /// Whether the head office still pins the content. Of older revisions, retention may have removed it.
        let isPinned: Bool
        /// By the repository under which they are stored.
        private(set) var images: [Repository: [ImageReference]] = [:]
        /// Whether each version has its zip.
        private(set) var versions: [ModulePath: [ModuleVersion: Bool]] = [:]
        /// Lacks the modules of a revision that is not pinned, whose visibility is not recorded.
        let resources: RolloutResources
        private let delivery: Rollout.Delivery
        let isForCanaries: Bool

        /// - Parameter content: nil if only the entry in the history is known.
        init(_ entry: RolloutHistory.Revision, _ content: Rollout.Content?, _ prefetcher: Prefetcher) {
            let isInEffect = entry.outcome == .candidate || entry.outcome == .released
            rank = (isInEffect ? 2 : entry.outcome.isAbandoned ? 0 : 1, entry.id)
            isPinned = content != nil
            delivery = entry.delivery
            isForCanaries = entry.outcome == .candidate || entry.outcome == .withdrawn
            var known = content ?? Rollout.Content()
            known.images = entry.images
            resources = (try? known.resources(prefetcher)) ?? [:]
            for image in known.imageReferences {
                images[(try? prefetcher.storedRepository(of: image)) ?? image.repository, default: []].append(
                    image)
            }
            let names = content?.files.map(\.name) ?? entry.modules.map { "go/\($0).zip" }
            for name in names {
                guard let file = (try? ReferenceName(name)).flatMap({ ModuleFile($0) }) else { continue }
                let (path, version) = (file.module.path, file.module.version)
                let hasZip = file.kind == .zip || versions[path]?[version] == true
                versions[path, default: [:]][version] = hasZip
            }
        }

        func names(_ resource: AccessResource) -> Bool {
            switch resource {
            case .repository(let repository): images[repository] != nil
            case .module(let path): versions[path] != nil
            case .registry, .node: false
            }
        }

        func reaches(_ site: SiteIdentity) -> Bool {
            delivery.targets.contains { $0.matches(site) }
                && (!isForCanaries || delivery.canaries.contains { $0.matches(site) })
        }
    }

    let rollout: Rollout
    /// The content that the signed list names.
    let resources: RolloutResources
    let revisions: [Revision]

    /// - Parameter record: nil if another node has created the rollout.
    init(_ rollout: Rollout, _ record: PublishedRollout?, _ prefetcher: Prefetcher) {
        self.rollout = rollout
        resources = (try? rollout.namedContent.resources(prefetcher)) ?? [:]
        let held = (record?.history ?? []).filter { $0.id < rollout.id }
        let current = [rollout.releasedRevision, rollout].compactMap(\.self)
        let contents = Dictionary((held + current).map { ($0.id, $0.content) }) { $1 }
        revisions = RolloutHistory(of: rollout, record).revisions.map {
            Revision($0, contents[$0.id], prefetcher)
        }
    }

    func hasModule(above path: ModulePath) -> Bool {
        var prefix = path.text[...]
        while let slash = prefix.lastIndex(of: "/") {
            prefix = prefix[..<slash]
            if let module = try? ModulePath(String(prefix)), resources[.module(module)] != nil { return true }
        }
        return false
    }
}

import ChunkStore
import CopyPlacement
import HTTPFront
import Holds
import NodeCluster
import NodeConfig
import NodeLogging
import Prefetch
import ProxyFront
import PullThrough
import RegistryCore
import StatusReport
import Support
import ZoneCopies

/// The components that make the stores of a zone one cache (Sources/Cache/copies.md). They last for the node's
/// whole run.
struct ZoneComponents: Sendable {
    private let view: ZoneView
    private let eviction: ZoneEviction
    private let copier: ZoneCopier

    /// Call it before the cluster serves peers, which would take a missing service for an earlier release.
    /// - Parameters:
    ///   - hasOutage: returns whether an upstream is unreachable.
    ///   - intake: returns the intake of the current configuration.
    init(
        _ configuration: NodeConfiguration, cluster: ClusterRuntime, over persistent: PersistentComponents,
        pins: ManagedPins, hasOutage: @escaping @Sendable () -> Bool,
        intake: @escaping @Sendable () -> (any CopyIntake)?
    ) {
        let logger = persistent.output.logger("copies")
        let isOneSite =
            switch configuration.mode.cluster {
            case .site, .kubernetes: true
            case .invitation, .memberList: false
            }
        view = ZoneView(
            network: cluster.network, store: persistent.store, names: persistent.sharedNames,
            rule: CopyRule(copies: configuration.cluster.copies),
            historyFile: cluster.files.path + "/uptime.json", isOneSite: isOneSite, logger: logger)
        eviction = ZoneEviction(coordinator: persistent.coordinator, view: view)
        view.setRoomSource { [weak eviction] in await eviction?.room() }
        view.setOutageSource(hasOutage)
        let host = CopyHost(
            intake: intake,
            served: { [front = persistent.metrics.front] in (front.hits.total, front.bytes.total) },
            heldBlobs: { try await Self.heldBlobs(pins) })
        cluster.report(from: SurvivalSurvey(view: view, heldBlobs: host.heldBlobs))
        persistent.survey?.join(view)
        copier = ZoneCopier(
            coordinator: persistent.coordinator, network: cluster.network, view: view, eviction: eviction,
            host: host, logger: logger)
    }

    func configure(_ configuration: NodeConfiguration) {
        view.rule = CopyRule(copies: configuration.cluster.copies)
    }

    /// Returns the names of those references that a neighbor could serve during an outage.
    func heldByNeighbors(_ references: [Reference]) async -> Set<ReferenceName> {
        Set(zip(references, await view.holders(of: references)).filter { !$1.isEmpty }.map(\.0.name))
    }

    /// Runs until the task is canceled, and does not use the store afterwards.
    func run() async {
        await withDiscardingTaskGroup { group in
            group.addTask { await view.run() }
            group.addTask { await eviction.run { await copier.copyNow($0) } }
            group.addTask { await copier.run() }
        }
    }

    /// Returns the blobs that rollouts and `[keep]` hold. They decide for themselves which nodes store them.
    static func heldBlobs(_ pins: ManagedPins) async throws -> Set<Digest> {
        var references: [Reference] = []
        for hold in try await pins.holds() {
            switch hold.owner {
            case .keep, .rollout, .publishedRollout: break
            default: continue
            }
            if hold.pin.contains("*") {
                let pattern = TextPattern(hold.pin)
                references += try await pins.store.references(
                    prefix: String(decoding: pattern.beginning, as: UTF8.self)
                ).filter { pattern.matches($0.name.text) }
            } else if let name = try? ReferenceName(hold.pin),
                let reference = try await pins.store.peekReference(name)
            {
                references.append(reference)
            }
        }
        return try await StoreUse.unrecorded { try await pins.store.reach(ofImages: references) }
            .union(references.map(\.digest))
    }
}

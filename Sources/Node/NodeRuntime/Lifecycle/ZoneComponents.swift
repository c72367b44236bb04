import ChunkStore
import CopyPlacement
import HTTPFront
import Holds
import NodeCluster
import NodeConfig
import NodeLogging
import OCI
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
    private let coordinator: FetchCoordinator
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
        coordinator = persistent.coordinator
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
        cluster.report(from: view)
        persistent.survey?.join(view)
        copier = ZoneCopier(
            coordinator: persistent.coordinator, network: cluster.network, view: view, eviction: eviction,
            host: host, logger: logger)
    }

    func configure(_ configuration: NodeConfiguration) {
        view.rule = CopyRule(copies: configuration.cluster.copies)
    }

    /// Returns those parts of a repository that a neighbor could serve during an outage.
    func heldByNeighbors(_ parts: [Digest], of repository: Repository) async -> Set<Digest> {
        let now = coordinator.clock.now
        let links = parts.map {
            Reference(
                name: repository.referenceName(of: $0), digest: $0, size: 0, learned: now, checked: now,
                origin: .upstream(repository.registry.text), verified: .verified, access: .public)
        }
        return Set(zip(parts, await view.holders(of: links)).filter { !$1.isEmpty }.map(\.0))
    }

    /// Reads a manifest that a neighbor has, without storing it.
    func neighborsManifest(_ digest: Digest, of repository: Repository) async -> (
        manifest: Manifest, size: Int64
    )? {
        guard await !heldByNeighbors([digest], of: repository).isEmpty,
            let file = await coordinator.peers?.whole(
                repository.ask(for: digest), limit: Int(Manifest.limit), waits: false),
            Digest(digest.algorithm, of: file.bytes) == digest
        else { return nil }
        return (try? Manifest(parsing: file.bytes)).map { ($0, Int64(file.bytes.count)) }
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

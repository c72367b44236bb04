import Bandwidth
import ChunkStore
import FoundationEssentials
import Gossip
import Logging
import PeerExchange
import PullThrough
import ServerTesting
import Support
import Synchronization
import Upstream

/// The product's components of one node, connected to the simulated surroundings.
final class SimulatedNode: Sendable {
    private struct Sharing: NameSharing {
        let prefix = "body/"

        func kind(of name: ReferenceName) -> SharedName { .immutable }
    }

    /// Stands for a checksum database that knows every version of a body.
    private final class KnownVersions: BodyVerifier {
        private let versions: [Body.Version]
        private let seen = Mutex<[UInt8]>([])

        init(_ versions: [Body.Version]) { self.versions = versions }

        var isQuick: Bool { true }

        func observe(_ bytes: UnsafeRawBufferPointer, at offset: Int64) { seen.withLock { $0 += bytes } }

        func conclude(size: Int64, source: Origin, file: FileSlice?) throws -> VerificationResult {
            let bytes = seen.withLock { $0 }
            guard versions.contains(where: { $0.size == bytes.count && $0.contains(bytes, at: 0) }) else {
                throw FetchFailure.mismatch("the checksum is unknown")
            }
            return VerificationResult(.verified)
        }
    }

    let number: Int
    let store: ChunkStore
    let coordinator: FetchCoordinator
    let decisions: Decisions
    private let world: World
    private let inventory: PeerInventory

    init(_ number: Int, gossip: SimulatedGossip, network: SimulatedNetwork, directory: String) async throws {
        let world = gossip.world
        let clock = world.clocks[number]
        let credentials = world.credentials[number]
        let logger = world.journal.logger(of: number)
        let storeClock = StoreClock { [time = world.time] in
            FakeTime.milliseconds + Int64(time.milliseconds)
        }
        self.number = number
        self.world = world
        store = try await Self.openStore(of: number, in: directory, world, storeClock, logger)

        let meter = SourceMeter(clock: clock)
        let caller = ThrottledPeerCaller(
            network.caller(of: number), bandwidth: BandwidthLimiter(), meter: meter, clock: clock
        ) { world.node($0).map { world.credentials[$0].zone } == credentials.zone }
        let pieceLists = PieceListStore(credentials: credentials, clock: clock)
        let peers = PeerNetwork(
            gossip: SimulatedDirectory(gossip, node: number), caller: caller, pieceLists: pieceLists,
            counters: ExchangeCounters(), meter: meter, clock: clock, logger: logger)
        coordinator = FetchCoordinator(
            store: store, policy: Self.policy(for: world.scenario), clock: storeClock,
            metrics: ContentMetrics(),
            peers: NetworkPeerClient(peers),
            deltas: world.scenario.deltas.map { SimulatedDeltas(world: world, node: number, settings: $0) },
            meter: meter, monotonicClock: clock, logger: logger)
        decisions = Decisions(of: coordinator, node: number, world.journal)

        let names = SharedNames([Sharing()])
        var content: any LocalContent = StoreContent(coordinator, names: names, logger: logger)
        if world.scenario.has(.forgery, at: number) { content = ForgedContent(content: content) }
        let server = ContentServer(
            content: content, pieceLists: pieceLists, credentials: credentials, limits: SessionLimits(),
            services: peers.services, clock: clock, logger: logger)
        network.servers.withLock { $0[number] = server }
        inventory = PeerInventory(store: store, names: names, logger: logger) { added, removed in
            let secret = credentials.secret
            gossip.announce(
                added.map { $0.id(secret: secret) }, removing: removed.map { $0.id(secret: secret) },
                of: number)
        }
        await inventory.run()
        for body in world.scenario.bodies where body.holders.contains(number) {
            try await keep(body, at: storeClock.now)
        }
        if let fault = world.scenario.faults(.remains, .wrongRemains, of: number).first,
            !world.scenario.has(.smallStore, .fullDisk, .unreadableDisk, at: number)
        {
            for body in world.scenario.bodies where body.isDigestNamed { try await park(body, fault) }
        }
    }

    private static func openStore(
        of node: Int, in directory: String, _ world: World, _ clock: StoreClock, _ logger: Logger
    ) async throws -> ChunkStore {
        var configuration = ChunkStore.Configuration(
            directory: "\(directory)/\(node)", reservedFree: 0, memory: .init(bytes: 1 << 20), threads: 1,
            groupCommitDelay: .zero)
        configuration.maintenance.isEnabled = false
        if world.scenario.has(.smallStore, at: node) {
            configuration.capacity = (world.scenario.bodies.map(\.size).min() ?? 0) / 2
        }
        let room = world.scenario.faults(.fullDisk, of: node).first.map { Int($0.amount) }
        let disk = SimulatedDisk(
            room: room ?? .max, isReadable: !world.scenario.has(.unreadableDisk, at: node))
        return try await ChunkStore.open(configuration, files: disk, clock: clock, logger: logger)
    }

    /// The product's policy, with shorter waits, and a limit that suits small bodies.
    private static func policy(for scenario: Scenario) -> TransferPolicy {
        var policy = TransferPolicy()
        policy.parkedFor = .seconds(20)
        policy.retryWindow = .seconds(30)
        if !scenario.finishesUnread { policy.finishLimit = 0 }
        if !scenario.parksDownloads { policy.parkedAtMost = 0 }
        return policy
    }

    private func keep(_ body: Body, at now: Date) async throws {
        let version = body.versions[0]
        let ingest = try await store.beginIngest(expected: version.digest, size: version.size)
        try await ingest.write(version.bytes, at: 0)
        let reference = Reference(
            name: body.name, digest: version.digest, size: version.size, learned: now, checked: now,
            origin: .upstream("upstream"), verified: .verified, access: .public)
        _ = try await ingest.seal()
        _ = try await ingest.publish([reference])
    }

    private func park(_ body: Body, _ fault: Fault) async throws {
        let version = body.versions[0]
        let isRight = fault.kind == .remains
        let ingest = try await store.beginIngest(
            expected: version.digest, size: version.size + (isRight ? 0 : 1))
        if isRight { ingest.offer(as: PartialOffer.Label(body.name, .public)) }
        let bytes =
            isRight
            ? version.bytes.prefix(Int(fault.amount)) : version.bytes.dropFirst(version.bytes.count / 2)
        try await ingest.write(Array(bytes.dropLast()), at: 0)
        await ingest.park()
    }

    func request(for index: Int) -> FetchRequest {
        let scenario = world.scenario
        let body = scenario.bodies[index]
        let digest = body.isDigestNamed ? body.versions[0].digest : nil
        let sources = (scenario.server.hasMirror ? ["upstream", "mirror"] : ["upstream"]).map {
            Fallback<any BodySource>(
                SimulatedUpstream(name: $0, world: world, node: number, body: index), onAnyFailure: true)
        }
        // Without a liar, nothing verifies a body that has no digest, so that mixed versions would reach readers.
        let needsChecksum = digest == nil && scenario.has(.corruption, .forgery)
        return FetchRequest(
            name: body.name, expected: digest, limit: 1 << 30, size: body.isSizeKnown ? body.size : nil,
            fillLimit: body.isLarge ? 64 << 10 : .max, access: .public,
            peers: PeerFetchRequest(
                ask: ContentRequest(digest.map { .blob($0) } ?? .reference(body.name)), admitsPrivate: false),
            key: digest.map { DownloadKey(.content($0)) }, sources: sources,
            verifier: { needsChecksum ? KnownVersions(body.versions) as any BodyVerifier : DigestVerifier() })
    }
}

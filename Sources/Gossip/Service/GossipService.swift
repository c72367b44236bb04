public import Logging
public import NIOCore
import Support
import Synchronization

import struct FoundationEssentials.Date

/// Runs a `GossipCore` on one event loop, with a UDP socket and an injected TCP transport.
public final class GossipService: Sendable {
    /// Returns the answer to a datagram with the size of a `DiscoveryQuery`, or nil if there is none.
    package typealias QueryHandler = @Sendable ([UInt8]) -> [UInt8]?

    private static let queriesPerSecond = 100

    private let state: NIOLoopBound<Running>
    private let loop: any EventLoop
    private let socket: DatagramSocket
    private let beacons: BeaconSocket?
    /// Receives beacons if `socket` is bound to one address.
    private let beaconListener: DatagramSocket?
    private let snapshot: Mutex<Snapshot>
    private let events: GossipEventReporter
    /// The endpoints that reject this node as a member, with their reasons.
    private let objections = Mutex<[Endpoint: String]>([:])
    private let file: GossipStateFile
    public let credentials: ClusterCredentials

    /// The state published to other threads.
    private struct Snapshot: Sendable {
        var members: [MemberView] = []
        var soleNeighbor: NodeID?
        var counters = GossipCounters()
        var inventoryCount = 0
        var revocationNumber: UInt64 = 0
        var hasOmittedRevocations = false
        /// When the newest revocation list was signed, and the trusted time of this snapshot.
        var revocationsIssued: Date?
        var trusted = TrustedClock.build
        var certifiedRecord: CertifiedMemberRecord
        var ownKeyPlaces: [Endpoint] = []
    }

    /// The state confined to the event loop.
    private final class Running {
        var core: GossipCore
        var rng: GossipRandom
        var transport: (any ExchangeTransport)?
        var timer: Scheduled<Void>?
        var timerAt = GossipTime.distantFuture
        var answers: [UInt64: CheckedContinuation<OwnerResponse, Never>] = [:]
        var replies: [UInt64: CheckedContinuation<[UInt8], Never>] = [:]
        var connectivityProbes: [UInt64: CheckedContinuation<Duration?, Never>] = [:]
        var nextToken: UInt64 = 1
        var publishedAt = GossipTime()
        /// Inputs that arrived before the TCP transport was set.
        var early: [GossipInput] = []
        var isStopped = false
        var queryHandler: QueryHandler?
        var queryBudget = RateBudget()
        var awaited: AwaitedNeighbors

        /// Whether the service sends and answers messages.
        var isRunning: Bool { transport != nil && !isStopped }

        init(core: GossipCore, rng: GossipRandom) {
            self.core = core
            self.rng = rng
            self.awaited = AwaitedNeighbors(core.cluster)
        }
    }

    private init(
        core: GossipCore, rng: GossipRandom, socket: DatagramSocket, beacons: BeaconSocket?,
        beaconListener: DatagramSocket?, file: GossipStateFile, credentials: ClusterCredentials,
        logger: Logger
    ) {
        loop = socket.channel.eventLoop
        state = NIOLoopBound(Running(core: core, rng: rng), eventLoop: socket.channel.eventLoop)
        (self.socket, self.beacons, self.beaconListener) = (socket, beacons, beaconListener)
        self.file = file
        self.credentials = credentials
        events = GossipEventReporter(logger: logger)
        snapshot = Mutex(Snapshot(certifiedRecord: core.certifiedRecord))
    }

    /// Binds the UDP socket and creates the service; `begin(with:)` supplies the transport.
    /// - Parameters:
    ///   - host: a numeric address to bind to.
    ///   - stateFile: the path of the persisted gossip state; created if missing.
    ///   - beaconInterfaces: returns whether beacons may use the interface with a given name.
    /// - Throws: the system's error for the socket, or `NodeKeyError` for the state file.
    public static func bind(
        _ configuration: GossipConfiguration, credentials: ClusterCredentials, trust: Trust,
        host: String, port: Int, stateFile: String, group: any EventLoopGroup, logger: Logger,
        beaconInterfaces: @escaping @Sendable (String) -> Bool = { _ in false }
    ) async throws -> GossipService {
        let file = GossipStateFile(path: stateFile, logger: logger)
        let kept = await file.read()
        if let kept, !PersistedState.isWhole(kept, for: trust) {
            let location = file.setAside()
            logger.critical(
                "the saved cluster membership in \(stateFile) is corrupt; members and revocations will be restored from peers",
                metadata: ["kept": "\(location ?? "nowhere")"])
        }
        let loop = group.next()
        let inbox = Inbox()
        let socket = try await DatagramSocket.bind(host: host, port: port, loop: loop, inbox: inbox)
        let beacons = socket.channel.localAddress.flatMap(Endpoint.init).map {
            BeaconSocket(bound: $0, usesInterface: beaconInterfaces)
        }
        let beaconListener: DatagramSocket?
        do { beaconListener = try await beacons?.listen(loop: loop, inbox: inbox) } catch {
            beaconListener = nil
            logger.warning("failed to listen for the beacons of members whose address has changed: \(error)")
        }
        let (service, first) = try await loop.submit {
            var rng = GossipRandom()
            let core = GossipCore(
                configuration, credentials: credentials, trust: trust, state: kept ?? [], now: Self.now,
                wall: Date(), rng: &rng)
            let service = GossipService(
                core: core, rng: rng, socket: socket, beacons: beacons, beaconListener: beaconListener,
                file: file, credentials: credentials,
                logger: logger)
            inbox.receiver.withLock {
                $0 = Inbox.Receiver { [weak service] in service?.receive($0, from: $1) }
            }
            return (service, core.stateToKeep)
        }.get()
        // Persist the boot number before any member sees it.
        file.write(first)
        await file.finish()
        return service
    }

    /// Starts gossiping once the TCP transport is available. Until then, datagrams are dropped and queries
    /// are answered as if this node were alone.
    public func begin(with transport: any ExchangeTransport) {
        loop.execute {
            let running = self.state.value
            guard !running.isStopped else { return }
            running.transport = transport
            running.awaited.noteStart(now: Self.now)
            for input in running.early { self.input(input) }
            running.early = []
            self.input(.wake)
        }
    }

    /// Starts answering the queries of client nodes. The handler runs on the event loop.
    package func answerQueries(with handler: @escaping QueryHandler) {
        loop.execute {
            let running = self.state.value
            if !running.isStopped { running.queryHandler = handler }
        }
    }

    /// The bound UDP port, for callers that requested port 0.
    public var port: Int { socket.port }

    /// The members as of at most a second ago, excluding those that have been gone for a long time.
    public var members: [MemberView] { snapshot.withLock { $0.members } }
    /// The other member of this node's zone, reachable or not, if the zone has two members. Departed short-lived
    /// members do not count against a long-lived one.
    public var soleNeighbor: NodeID? { snapshot.withLock { $0.soleNeighbor } }
    public var counters: GossipCounters { snapshot.withLock { $0.counters } }
    /// The number of objects in this node's inventory.
    public var inventoryCount: Int { snapshot.withLock { $0.inventoryCount } }
    public var revocationNumber: UInt64 { snapshot.withLock { $0.revocationNumber } }
    /// Whether `completeRevocations` has a list to sign.
    package var hasOmittedRevocations: Bool { snapshot.withLock { $0.hasOmittedRevocations } }
    /// The age of the newest revocation list by the trusted clock, or nil if there is none.
    public var revocationAge: Duration? {
        snapshot.withLock { snapshot in
            snapshot.revocationsIssued.map {
                .seconds(max(Date(), snapshot.trusted).timeIntervalSince($0))
            }
        }
    }
    /// The recently rejected nodes, oldest first.
    public var refused: [RejectedNode] { events.refused }
    /// The endpoints that reject this node as a member, with their reasons.
    public var refusedBy: [Endpoint: String] { objections.withLock { $0 } }
    /// The certified record that this node presents in handshakes.
    public var certifiedRecord: CertifiedMemberRecord { snapshot.withLock { $0.certifiedRecord } }
    /// The addresses of other machines that use this node's key; empty unless a machine was cloned.
    public var ownKeyPlaces: [Endpoint] { snapshot.withLock { $0.ownKeyPlaces } }
    /// This node's primary advertised address.
    public var endpoint: Endpoint { certifiedRecord.record.endpoints[0] }

    /// Calls `handler` for every future event. The handler runs on the event loop and must return quickly.
    public func observe(_ handler: @escaping @Sendable (GossipEvent) -> Void) {
        events.observe(handler)
    }

    /// Just after a start, waits briefly for the inventories of the saved members of this node's zone.
    package func waitForNeighbors() async {
        while await isAwaitingNeighbors() {
            do { try await Task.sleep(for: .milliseconds(25)) } catch { return }
        }
    }

    private func isAwaitingNeighbors() async -> Bool {
        await onLoop { running in
            guard let due = running.awaited.poll(running.core.cluster, now: Self.now) else { return false }
            // No caller has token 0, so the result is dropped.
            for node in due { self.input(.trial(node, .usual, token: 0)) }
            return true
        }
    }

    /// Returns the members that have an object, nearest first.
    public func holders(of id: InventoryID) async -> [NodeID] {
        await onLoop { $0.core.holders(of: id, now: Self.now) }
    }

    /// Returns the holders of each of several objects.
    package func holders(of ids: [InventoryID]) async -> [[NodeID]] {
        await onLoop { running in ids.map { running.core.holders(of: $0, now: Self.now) } }
    }

    /// Returns the standing of the members that have an object, nearest first.
    package func standings(ofHolders id: InventoryID) async -> [PeerStanding] {
        await onLoop { $0.core.standings(ofHolders: id, now: Self.now) }
    }

    /// Returns the standing of those of the nodes that are members.
    package func standings(of nodes: [NodeID]) async -> [PeerStanding] {
        await onLoop { $0.core.standings(of: nodes, now: Self.now) }
    }

    /// Returns the reachable members in order of preference.
    public func nearest() async -> [NodeID] { await onLoop { $0.core.nearest(now: Self.now) } }

    /// Queries the owners of an object. Returns within two owner timeouts.
    /// - Parameter suspecting: the fetcher named in the last response, if it delivered nothing.
    public func ask(_ id: InventoryID, wantsLease: Bool, suspecting: NodeID? = nil) async -> OwnerResponse {
        let fallback = OwnerResponse(lease: wantsLease ? .unreachable : .notAsked, holders: [], fetchers: [])
        return await answer(in: \.answers, orIfStopped: fallback) {
            .ask(id, wantsLease: wantsLease, suspecting: suspecting, token: $0)
        }
    }

    public func release(_ id: InventoryID) { loop.execute { self.input(.release(id)) } }

    /// Adds objects to this node's inventory and removes objects from it.
    public func hold(add: [InventoryID] = [], remove: [InventoryID] = []) {
        loop.execute { self.input(.inventory(add: add, remove: remove)) }
    }

    public func observed(_ node: NodeID, _ observation: PeerObservation) {
        loop.execute { self.input(.observed(node, observation)) }
    }

    public func applyRevocations(_ list: RevocationList) { loop.execute { self.input(.revocations(list)) } }

    /// Changes the keyring, and makes the next admission use its roots.
    /// - Parameter change: returns whether it has changed anything.
    @discardableResult
    package func changeKeyring(_ change: (inout ClusterKeyring) -> Bool) -> Bool {
        credentials.keyring.update { keyring in
            guard change(&keyring), let roots = keyring.roots else { return false }
            loop.execute { self.input(.roots(roots)) }
            return true
        }
    }

    /// Returns the members whose certificates stay valid if the root key is rotated now.
    package func membersToCarry() async -> CarriedMembers { await onLoop { $0.core.cluster.carried } }

    /// Returns the revocation list, and the known members that are revoked by their key or their invitation. This node
    /// may be among them.
    package func revoked() async -> (list: RevocationList?, members: Set<NodeID>) {
        await onLoop { running in
            guard let list = running.core.cluster.trust.revocations else { return (nil, []) }
            let keys = running.core.cluster.trust.revokedKeys
            let serials = running.core.cluster.trust.revokedSerials
            let records = running.core.cluster.members.map(\.certifiedRecord) + [running.core.certifiedRecord]
            let revoked = records.filter { certified in
                keys.contains(certified.record.node)
                    || certified.certificate.map { serials.contains($0.serial) } == true
            }
            return (list, Set(revoked.map(\.record.node)))
        }
    }

    /// Returns the latest certificates of the other members, including those that are off or have left.
    package func memberCertificates() async -> [NodeCertificate] {
        await onLoop { running in
            let cluster = running.core.cluster
            return cluster.known.filter(cluster.isAdmitted).compactMap {
                cluster[$0].certifiedRecord.certificate
            }
        }
    }

    /// Returns the certificates that the root may renew without an operator, this node's first.
    package func renewableCertificates() async -> [NodeCertificate] {
        await onLoop { $0.core.cluster.renewable }
    }

    /// Applies a new revocation list that also has the entries of the other lists that this node has seen.
    /// - Returns: false if no entry is missing, or if they do not fit into one list.
    package func completeRevocations(root: NodeKey, now: Date) async -> Bool {
        await onLoop { running in
            let trust = running.core.cluster.trust
            guard !trust.divergentLists.isEmpty, let last = trust.revocations else { return false }
            let serials = trust.revokedSerials
            let keys = trust.revokedKeys
            guard max(serials.count, keys.count) <= RevocationList.entryLimit, last.number < .max else {
                return false
            }
            let list = RevocationList(
                cluster: last.cluster, number: last.number + 1, issued: now, serials: serials, keys: keys,
                root: root)
            self.input(.revocations(list))
            return true
        }
    }

    /// Replaces the static member list, in a cluster that uses one.
    public func setStaticMembers(_ members: [StaticMember]) { loop.execute { self.input(.members(members)) } }

    /// Applies and broadcasts a certificate that the root has signed for a member or for this node.
    /// - Returns: false if it is not newer than the known one, or does not belong to a member.
    public func applyCertificate(_ certificate: NodeCertificate) async -> Bool {
        await onLoop { running in
            guard running.isRunning else { return false }
            self.input(.certificate(certificate))
            let certifiedRecord =
                certificate.node == running.core.id
                ? running.core.certifiedRecord : running.core.certifiedRecord(of: certificate.node)
            return certifiedRecord?.certificate == certificate
        }
    }

    /// Returns the latest known certified record of a member or of this node.
    package func certifiedRecord(of node: NodeID) async -> CertifiedMemberRecord? {
        await onLoop { node == $0.core.id ? $0.core.certifiedRecord : $0.core.certifiedRecord(of: node) }
    }

    /// This node's roles according to its latest certificate.
    public var roles: Roles { certifiedRecord.certificate?.roles ?? credentials.roles }

    /// Replaces this node's advertised addresses and its configured seeds.
    public func setAddresses(_ endpoints: [Endpoint], seeds: [GossipConfiguration.Seed]) {
        loop.execute { self.input(.addresses(endpoints, seeds: seeds)) }
    }

    /// Broadcasts this node's `MemberRecord.names` if they have changed.
    package func announce(names: [UInt8]) { loop.execute { self.input(.names(names)) } }

    /// Returns the response to another member's TCP request. A new member gets it once it is saved, so that
    /// this node finds the member again after a crash. A stalled disk delays the response by only a second.
    public func answerExchange(_ bytes: [UInt8], from node: NodeID) async -> [UInt8] {
        let reply = await answer(in: \.replies, orIfStopped: []) {
            .exchangeRequest(bytes, from: node, token: $0)
        }
        await forgetRejection(by: node)
        if !DatagramBatch.isBatch(bytes) { await file.finish(within: .seconds(1)) }
        return reply
    }

    /// A member that sends a request has accepted this node in the handshake. Having met, the two may not connect in
    /// the other direction for a long time.
    private func forgetRejection(by node: NodeID) async {
        guard !refusedBy.isEmpty, let member = await certifiedRecord(of: node) else { return }
        objections.withLock { objections in
            for endpoint in member.record.endpoints { objections[endpoint] = nil }
        }
    }

    /// Returns the time since a member's last datagram over UDP, or nil if none has arrived.
    public func silence(of node: NodeID) async -> Duration? {
        await onLoop { $0.core.view(of: node, now: Self.now)?.silence }
    }

    /// Pings a member over UDP and returns the time until its response, or nil if none arrived within 1.5 s.
    public func tryDatagram(to node: NodeID, _ size: ProbeSize) async -> Duration? {
        await answer(in: \.connectivityProbes, orIfStopped: nil) { .trial(node, size, token: $0) }
    }

    /// Passes the core an input with a token, and waits for the effect with the same token.
    private func answer<Answer: Sendable>(
        in waiting: any ReferenceWritableKeyPath<Running, [UInt64: CheckedContinuation<Answer, Never>]>
            & Sendable,
        orIfStopped silence: Answer, _ question: @escaping @Sendable (_ token: UInt64) -> GossipInput
    ) async -> Answer {
        await withCheckedContinuation { continuation in
            loop.execute {
                let running = self.state.value
                guard running.isRunning else { return continuation.resume(returning: silence) }
                let token = running.nextToken
                running.nextToken += 1
                running[keyPath: waiting][token] = continuation
                self.input(question(token))
            }
        }
    }

    /// Decides whether a node that has authenticated over TCP is a member.
    /// - Parameter dialed: the address at which this node has reached it, if this node has connected.
    public func admit(_ certifiedRecord: CertifiedMemberRecord, dialed: Endpoint? = nil) async
        -> Result<Trust.Admission, TrustError>
    {
        await onLoop { running in
            let result = running.core.admit(certifiedRecord, dialed: dialed, wall: Date())
            if case .failure(let refusal) = result {
                self.report(.refused(certifiedRecord.record.node, refusal))
            }
            return result
        }
    }

    /// Announces that this node is leaving and closes the socket.
    public func stop() async {
        await onLoop { running in
            self.input(.leave)
            running.isStopped = true
            running.timer?.cancel()
            for (_, continuation) in running.answers {
                continuation.resume(returning: OwnerResponse(lease: .unreachable, holders: [], fetchers: []))
            }
            for (_, continuation) in running.replies { continuation.resume(returning: []) }
            for (_, continuation) in running.connectivityProbes { continuation.resume(returning: nil) }
            running.connectivityProbes = [:]
            running.answers = [:]
            running.replies = [:]
            running.transport = nil
            running.queryHandler = nil
        }
        try? await socket.channel.close()
        try? await beaconListener?.channel.close()
        await file.finish()
    }

    private func onLoop<Value: Sendable>(_ work: @escaping @Sendable (Running) -> Value) async -> Value {
        await withCheckedContinuation { continuation in
            loop.execute { continuation.resume(returning: work(self.state.value)) }
        }
    }

    // MARK: on the loop

    private static var now: GossipTime { GossipTime(nanoseconds: NIODeadline.now().uptimeNanoseconds) }

    private func receive(_ bytes: [UInt8], from source: Endpoint) {
        let running = state.value
        guard running.isRunning else { return }
        if bytes.count == DiscoveryQuery.byteCount, let answer = running.queryHandler?(bytes) {
            if running.queryBudget.consume(rate: Self.queriesPerSecond, now: Self.now) {
                send(answer, to: source)
            }
            return
        }
        input(.datagram(bytes, from: source))
        snapshot.withLock {
            $0.counters.datagramsIn += 1
            $0.counters.bytesIn += UInt64(bytes.count)
            $0.counters.drops = running.core.drops
        }
    }

    private func input(_ input: GossipInput) {
        let running = state.value
        guard !running.isStopped else { return }
        guard running.transport != nil else { return running.early.append(input) }
        var effects: [GossipEffect] = []
        running.core.receive(input, now: Self.now, wall: Date(), rng: &running.rng, into: &effects)
        // Publish first, so that event handlers see the resulting state.
        publish(running, changed: effects.contains { if case .event = $0 { true } else { false } })
        // A peer that learns of a new address may ask this node for it at once.
        if case .addresses = input { snapshot.withLock { $0.certifiedRecord = running.core.certifiedRecord } }
        for effect in effects { perform(effect, running) }
        schedule(running)
    }

    /// Updates the snapshot for other threads once a second, and soon after an event.
    private func publish(_ running: Running, changed: Bool) {
        let now = Self.now
        let age = now - running.publishedAt
        guard age >= .seconds(1) || changed && (running.core.memberCount <= 100 || age >= .milliseconds(100))
        else { return }
        running.publishedAt = now
        let members = running.core.shownMembers(now: now)
        snapshot.withLock {
            $0.members = members
            $0.soleNeighbor = running.core.soleNeighbor(now: now)
            $0.inventoryCount = running.core.inventoryCount
            $0.revocationNumber = running.core.cluster.trust.revocations?.number ?? 0
            $0.hasOmittedRevocations = !running.core.cluster.trust.divergentLists.isEmpty
            $0.revocationsIssued = running.core.cluster.trust.revocations?.issued
            $0.trusted = running.core.clock.floor
            $0.certifiedRecord = running.core.certifiedRecord
            $0.ownKeyPlaces = running.core.ownKeyPlaces(now: now)
        }
    }

    private func perform(_ effect: GossipEffect, _ running: Running) {
        switch effect {
        case .send(let bytes, let endpoint): send(bytes, to: endpoint)
        case .beacon(let beacon, let ports): send(beacon, to: ports, running)
        case .exchange(let token, let endpoint, let expecting, let bytes):
            guard let transport = running.transport else { return }
            Task {
                let result: Result<(NodeID, [UInt8]), ExchangeFailure>
                do throws(ExchangeFailure) {
                    result = .success(
                        try await transport.exchange(bytes, with: endpoint, expecting: expecting))
                } catch {
                    result = .failure(error)
                }
                self.note(result, at: endpoint)
                self.loop.execute {
                    self.state.value.awaited.noteExchange(at: endpoint)
                    self.input(.exchangeAnswer(token: token, result))
                }
            }
        case .reply(let token, let bytes):
            running.replies.removeValue(forKey: token)?.resume(returning: bytes)
        case .answer(let token, let answer):
            running.answers.removeValue(forKey: token)?.resume(returning: answer)
        case .tried(let token, let span):
            running.connectivityProbes.removeValue(forKey: token)?.resume(returning: span)
        case .event(let event): report(event)
        case .persist(let bytes): file.write(bytes)
        }
    }

    private func note(_ result: Result<(NodeID, [UInt8]), ExchangeFailure>, at endpoint: Endpoint) {
        objections.withLock { objections in
            switch result {
            case .success: objections[endpoint] = nil
            case .failure(let failure):
                // A peer that is merely unreachable has not withdrawn its rejection.
                guard failure.isRefusal, objections.count < 64 || objections[endpoint] != nil else { return }
                objections[endpoint] = failure.reason
            }
        }
    }

    private func send(_ bytes: [UInt8], to endpoint: Endpoint) {
        let isTaken = socket.send(bytes, to: endpoint)
        snapshot.withLock {
            if isTaken {
                $0.counters.datagramsOut += 1
                $0.counters.bytesOut += UInt64(bytes.count)
            } else {
                $0.counters.sendFailures += 1
            }
        }
    }

    private func send(_ beacon: Beacon, to ports: [UInt16], _ running: Running) {
        guard let beacons else { return }
        let count = beacons.send(to: ports, preferring: running.core.ownRecord.endpoints) {
            beacon.sealed(
                from: $0, secret: credentials.secret, random: running.rng.bytes(Beacon.randomByteCount))
        }
        snapshot.withLock {
            $0.counters.datagramsOut += UInt64(count)
            $0.counters.bytesOut += UInt64(count * Beacon.byteCount)
        }
    }

    private func report(_ event: GossipEvent) {
        events.report(event, at: Self.now) { members }
    }

    private func schedule(_ running: Running) {
        let wake = running.core.nextWake
        // A timer that fires early is cheaper than rescheduling it for every datagram.
        guard running.timer == nil || wake < running.timerAt else { return }
        running.timer?.cancel()
        running.timerAt = wake
        running.timer = loop.scheduleTask(
            deadline: .uptimeNanoseconds(min(wake.nanoseconds, UInt64(Int64.max)))
        ) { [weak self] in
            guard let self else { return }
            self.state.value.timer = nil
            self.input(.wake)
        }
    }
}

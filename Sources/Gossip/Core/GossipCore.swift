import Support

import struct FoundationEssentials.Date

/// A node's gossip state machine: inputs and the time go in, effects come out (Sources/Gossip/wire-formats.md). It has
/// no socket, clock, task or logger, and takes its random numbers from the generator passed in.
///
/// It dispatches each input to the responsible component and then runs the due work of all components.
public struct GossipCore: Sendable {
    /// The maximum number of requests answered per datagram; a node normally sends one or two.
    package static let answerLimit = 8
    /// Up to this many reachable members, each new one is saved at once. Every save writes all members.
    private static let promptSaveLimit = 100
    private static let sweepInterval = Duration.seconds(60)
    /// The interval between saves while a short-lived member's history grows.
    private static let historyInterval = Duration.seconds(900)

    package var cluster: ClusterView
    private(set) var prober: Prober
    package var suspicions = Suspicions()
    private var membershipSync: MembershipSync
    private var beaconSender: BeaconSender
    private var beaconReceiver = BeaconReceiver()
    package var inventories = InventorySync()
    package var owners: OwnerQueries
    private var connectivityProbes = ConnectivityProbes()
    private(set) var intake = DatagramReceiver()

    private(set) var clock: TrustedClock
    /// The system's wall-clock time at the last input.
    private(set) var wall: Date
    private var nextPersist: GossipTime
    private var nextSweep: GossipTime

    /// - Parameters:
    ///   - trust: empty or already populated; the contents of `state` are merged into it.
    ///   - state: the bytes of the last `GossipEffect.persist`; empty on a node's first run.
    ///   - wall: the system's wall-clock time.
    public init(
        _ configuration: GossipConfiguration, credentials: ClusterCredentials, trust: Trust, state: [UInt8],
        now: GossipTime, wall: Date, rng: inout GossipRandom
    ) {
        let kept = PersistedState(state, now: now)
        self.wall = wall
        clock = TrustedClock(kept: kept.time)
        let epoch = rng.next()
        // A node that lost its disk must not reuse a boot number that other members associate with another
        // record.
        let boot =
            kept.boot == 0
            ? UInt32.random(in: 1...0xffff, using: &rng) : kept.boot < .max ? kept.boot + 1 : .max
        let own = LocalMember(configuration, credentials, boot: boot, epoch: epoch)
        cluster = ClusterView(
            configuration, own: own, trust: trust, lastNumber: UInt32(truncatingIfNeeded: rng.next()),
            now: now, trusted: clock.now(wall, at: now), random: rng)
        owners = OwnerQueries(lastNumber: UInt32(truncatingIfNeeded: rng.next()))
        prober = Prober(firstProbe: now + .seconds(Double.random(in: 0..<1, using: &rng)))
        membershipSync = MembershipSync(configuration, now: now)
        (nextPersist, nextSweep) = (now, now + ClusterView.forgettingDelay)
        kept.restoreTrust(into: &cluster.trust)
        kept.restoreMembers(into: &cluster, wall: wall)
        _ = cluster.drainChanges()
        beaconSender = BeaconSender(cluster)
    }

    private var isLeaving: Bool { cluster.own.record.isLeaving }

    /// The time at which the core needs a `wake` input, unless another input arrives first.
    public var nextWake: GossipTime {
        if isLeaving { return .distantFuture }
        return min(
            prober.nextWake, cluster.nextWake, cluster.own.nextWake, membershipSync.nextWake, owners.nextWake,
            connectivityProbes.nextWake, beaconSender.nextWake, nextSweep,
            cluster.hasUnsavedChanges ? nextPersist : .distantFuture)
    }

    /// Processes one input and appends its effects in execution order.
    /// - Parameters:
    ///   - now: the monotonic time, never earlier than in the previous call.
    ///   - wall: the system's wall-clock time, which may be wrong by years.
    public mutating func receive(
        _ input: GossipInput, now: GossipTime, wall: Date, rng: inout GossipRandom,
        into effects: inout [GossipEffect]
    ) {
        self.wall = wall
        cluster.begin(now: now, trusted: clock.now(wall, at: now), random: rng)
        if handleInput(input) { tick() }
        cluster.flushTunnels()
        rng = cluster.random
        effects += cluster.effects
    }

    /// - Returns: false for a dropped datagram, which must cause no further work; due work has its own
    ///   wakeup.
    private mutating func handleInput(_ input: GossipInput) -> Bool {
        switch input {
        case .wake: break
        case .datagram(let bytes, let source) where bytes.count == Beacon.byteCount:
            return handleBeacon(bytes, from: source)
        case .datagram(let bytes, let endpoint): return handleDatagram(bytes, via: .udp(endpoint))
        case .inventory(let add, let remove):
            guard cluster.own.log.change(add: add, remove: remove) else { break }
            cluster.spreadHint(of: cluster.own.tag, cluster.own.log.sequence)
        case .exchangeRequest(let bytes, let node, let token):
            let reply = answer(bytes, from: node)
            // The service holds the reply back while a new member is being saved.
            persistIfDue()
            cluster.effects.append(.reply(token: token, reply))
        case .exchangeAnswer(let token, let result): finishExchange(token, result)
        case .ask(let id, let wantsLease, let suspecting, let token):
            owners.ask(
                id, wantsLease: wantsLease,
                suspecting: suspecting.map { cluster.own.credentials.secret.tag(of: $0) }, token: token,
                &cluster)
        case .release(let id): owners.release(id, &cluster)
        case .observed(let node, let observation):
            guard let position = cluster.position(of: node) else { break }
            cluster[position].proximity.note(observation, now: cluster.now)
        case .revocations(let list): cluster.enforce(list)
        case .roots(let roots): cluster.enforce(roots)
        case .members(let list):
            cluster.enforce(list)
            beaconSender.restart(cluster)
        case .certificate(let certificate):
            // Send the certificate to its node first; that node's next record carries it to all other
            // members.
            if cluster.applyCertificate(certificate), let position = cluster.position(of: certificate.node) {
                cluster.send([.certifiedRecord(cluster[position].certifiedRecord)], to: position)
            }
        case .addresses(let endpoints, let seeds): move(to: endpoints, seeds: seeds)
        case .names(let names): announce(names)
        case .trial(let node, let size, let token):
            connectivityProbes.begin(of: node, size, token: token, &cluster)
        case .leave: leave()
        }
        return true
    }

    /// Runs all work that is due.
    private mutating func tick() {
        followChanges()
        guard !isLeaving else { return }
        if cluster.hasNewRevocations {
            cluster.hasNewRevocations = false
            nextPersist = cluster.now
            membershipSync.spreadRevocations(now: cluster.now)
        }
        refute()
        switch prober.follow(&cluster) {
        case .unmet(let position): membershipSync.startSync(position, &cluster)
        case .unanswered(let position):
            suspicions.suspectUnanswered(position, &cluster)
            if cluster.isNear(position) { beaconSender.restart(cluster) }
        case nil: break
        }
        prober.begin(&cluster)
        connectivityProbes.tick(&cluster)
        suspicions.tick(&cluster)
        followChanges()
        suspicions.welcome(&cluster)
        for token in cluster.exchanges.overdue(now: cluster.now) {
            finishExchange(token, .failure(ExchangeFailure("no response")))
        }
        sweepIfDue()
        membershipSync.tick(&cluster)
        beaconSender.tick(&cluster)
        owners.tick(&cluster)
        inventories.pull(&cluster)
        cluster.gossip()
        persistIfDue()
    }

    /// Does the work that takes time in proportion to the number of members.
    private mutating func sweepIfDue() {
        guard cluster.now >= nextSweep else { return }
        nextSweep = cluster.now + Self.sweepInterval
        cluster.forgetDeparted()
        membershipSync.retryLeftSeeds(cluster)
        for position in cluster.reached { membershipSync.checkAddress(of: position, &cluster) }
        // Saving once more after a member has become long-lived records that it is.
        let longest = MemberHistory.longLife + Self.historyInterval * 2
        if cluster.now - nextPersist >= Self.historyInterval,
            cluster.known.contains(where: { position in
                let member = cluster[position]
                return member.isReached
                    ? member.history.presence(now: cluster.now) < longest : !cluster.isPermanent(position)
            })
        {
            cluster.hasUnsavedChanges = true
        }
    }

    /// Saves new members at once, and other changes at most every five seconds.
    private mutating func persistIfDue() {
        let isUrgent = cluster.hasUnsavedMembers && cluster.reached.count <= Self.promptSaveLimit
        guard cluster.hasUnsavedChanges, isUrgent || cluster.now >= nextPersist else { return }
        (cluster.hasUnsavedChanges, cluster.hasUnsavedMembers) = (false, false)
        nextPersist = cluster.now + .seconds(5)
        cluster.effects.append(.persist(stateToKeep))
    }

    /// Notifies the components of members that became reachable or unreachable.
    private mutating func followChanges() {
        for change in cluster.drainChanges() {
            let position = change.position
            if change.isReached {
                prober.add(position, cluster)
                inventories.follow(position, cluster[position].inventory)
                suspicions.noteReturn(position, &cluster)
            } else {
                prober.remove(position)
                owners.leases.drop(cluster[position].tag)
                if cluster.isNear(position), cluster[position].status == .dead {
                    beaconSender.restart(cluster)
                }
            }
        }
    }

    /// Announces that this node is alive if it was accused or was shown a newer record of its own.
    private mutating func refute() {
        let pause = cluster.configuration.gossipInterval
        guard !isLeaving, let next = cluster.own.popDueRefutation(now: cluster.now, pause: pause) else {
            return
        }
        cluster.renewOwnRecord(next)
        prober.noteAccusation(cluster)
        beaconSender.noteRefutation(&cluster)
        // Members that considered this node dead may have missed its inventory updates.
        let sequence = cluster.own.log.sequence
        if sequence > 0 { cluster.spreadHint(of: cluster.own.tag, sequence) }
    }

    /// Applies new addresses and seeds. A machine may get its addresses late, or change them while the node
    /// runs.
    private mutating func move(to endpoints: [Endpoint], seeds: [GossipConfiguration.Seed]) {
        membershipSync.replaceSeeds(cluster.configuration.seeds, by: seeds, now: cluster.now)
        if seeds != cluster.configuration.seeds { beaconSender.restart(cluster) }
        cluster.configuration.seeds = seeds
        guard !endpoints.isEmpty, endpoints != cluster.configuration.endpoints, !isLeaving else { return }
        cluster.configuration.endpoints = endpoints
        for position in cluster.members.indices { cluster[position].selectEndpoint(from: endpoints) }
        cluster.renewOwnRecord(cluster.own.record.incarnation.next)
        membershipSync.retryAll(now: cluster.now)
        beaconSender.restart(cluster)
    }

    private mutating func announce(_ names: [UInt8]) {
        guard names != cluster.own.record.names, !isLeaving else { return }
        cluster.configuration.announce(names: names)
        cluster.renewOwnRecord(cluster.own.record.incarnation.next)
    }

    private mutating func leave() {
        guard !isLeaving else { return }
        cluster.renewOwnRecord(cluster.own.record.incarnation.next, isLeaving: true)
        for position in cluster.pick(max(8, cluster.configuration.fanout)) {
            cluster.send([.certifiedRecord(cluster.own.certifiedRecord)], to: position)
        }
        cluster.effects.append(.persist(stateToKeep))
    }

    // MARK: exchanges over TCP

    /// Returns the response to a TCP request; empty if the request is unknown to this version or is from a
    /// non-member.
    private mutating func answer(_ bytes: [UInt8], from node: NodeID) -> [UInt8] {
        var reader = WireReader(bytes)
        do throws(WireError) {
            switch ExchangeKind(rawValue: try reader.read()) {
            case .membershipSync:
                let limit = cluster.configuration.memberLimit
                let request = try MembershipSyncRequest(from: &reader, memberLimit: limit)
                guard request.certifiedRecord.record.node == node else { return [] }
                return membershipSync.answer(request, &cluster)?.encoded(now: cluster.now) ?? []
            case .snapshot:
                guard let position = cluster.position(of: node), cluster.isAdmitted(position) else {
                    return []
                }
                let request = try InventoryPageRequest(from: &reader)
                return inventories.page(request, &cluster)?.encoded ?? []
            case .datagrams:
                let batch = try DatagramBatch(parsing: bytes)
                // An empty response would mean that this version has no tunnels.
                guard let position = cluster.position(of: node), cluster.isAdmitted(position) else {
                    return DatagramBatch().encoded
                }
                handleBatch(batch, from: position)
                return cluster[position].tunnel.takeBatch().encoded
            case .membershipSyncReply, .page, nil: return []
            }
        } catch { return [] }
    }

    private mutating func finishExchange(
        _ token: UInt64, _ result: Result<(NodeID, [UInt8]), ExchangeFailure>
    ) {
        switch cluster.exchanges.end(token) {
        case .membershipSync(let endpoint):
            membershipSync.finish(at: endpoint, result, &cluster)
            if case .failure = result { suspectUnmet(at: endpoint) }
        case .beacon(let endpoint): membershipSync.finishBeaconSync(at: endpoint, result, &cluster)
        case .addressCheck(let node, let endpoint):
            membershipSync.finishAddressCheck(of: node, at: endpoint, result, &cluster)
        case .page(let position):
            inventories.handlePage(try? result.get().1, of: position, &cluster)
        case .datagrams(let tag):
            guard let position = cluster.position(of: tag),
                let batch = cluster.endTunnelExchange(with: position, response: try? result.get().1)
            else { break }
            handleBatch(batch, from: position)
        case nil: break
        }
    }

    /// A failed first ping is excused until the sync that follows it fails too. Waiting for another ping would
    /// take a whole round.
    private mutating func suspectUnmet(at endpoint: Endpoint) {
        for position in cluster.reached {
            let member = cluster[position]
            guard member.isIntroduced, member.lastDatagram == nil,
                member.certifiedRecord.record.endpoints.contains(endpoint)
            else { continue }
            suspicions.suspectUnanswered(position, &cluster)
        }
    }

    // MARK: datagrams

    /// - Returns: false if the beacon was dropped.
    private mutating func handleBeacon(_ datagram: [UInt8], from source: Endpoint) -> Bool {
        guard let (beacon, endpoint) = intake.openBeacon(datagram, from: source, cluster), !isLeaving,
            beaconReceiver.shouldContact(beacon, at: endpoint, cluster)
        else { return false }
        membershipSync.startSync(with: beacon, at: endpoint, &cluster)
        return true
    }

    /// Handles the datagrams that have come through a member's tunnel.
    private mutating func handleBatch(_ batch: DatagramBatch, from position: Int) {
        let (tag, wasOpen, now) = (cluster[position].tag, cluster[position].tunnel.isOpen, cluster.now)
        if batch.isUDPBlocked { cluster[position].tunnel.noteBlockedAtPeer(now: now) }
        for datagram in batch.datagrams where DatagramHeader(datagram)?.sender == tag {
            _ = handleDatagram(datagram, via: .tunnel)
        }
        if !wasOpen, cluster[position].tunnel.isOpen { prober.noteTunnel(to: position, cluster) }
    }

    /// - Returns: false if the datagram was dropped.
    private mutating func handleDatagram(_ datagram: [UInt8], via path: DatagramPath) -> Bool {
        guard let opened = intake.open(datagram, &cluster) else { return false }
        let (sender, now) = (opened.sender, cluster.now)
        if path != .tunnel { cluster[sender].lastUDPDatagram = now }
        // The datagram proves that its sender is alive, although other members may continue to suspect it.
        cluster[sender].suspicion?.ownProbeFailed = false
        if cluster[sender].status == .dead { cluster.revive(sender) }
        followChanges()
        var answers: [GossipMessage] = []
        if cluster[sender].certifiedRecord.record.incarnation.boot < opened.boot {
            answers.append(.recordRequest(cluster[sender].tag))
        }
        for message in opened.messages {
            if case .ack = message { cluster[sender].tunnel.noteAck(via: path, now: now) }
            // Limit amplification: one datagram full of requests must not cause forty datagrams of responses.
            if message.isQuestion, answers.count >= Self.answerLimit {
                intake.noteFlooding()
            } else {
                handleMessage(message, from: sender, answers: &answers)
                followChanges()
            }
        }
        if !cluster.isNear(sender), opened.messages.contains(where: \.isPing) {
            answers += cluster.hints(for: sender)
        }
        // UDP works in this direction, so find out at once whether the tunnel is still needed.
        if path != .tunnel, cluster[sender].tunnel.isOpen, opened.messages.contains(where: \.isPing) {
            answers.append(.ping(cluster.nextNumber()))
        }
        // Refute now, so that the refutation is piggybacked on the responses.
        refute()
        if !answers.isEmpty { cluster.send(answers, to: sender, via: path) }
        return true
    }

    private mutating func handleMessage(
        _ message: GossipMessage, from sender: Int, answers: inout [GossipMessage]
    ) {
        let tag = cluster[sender].tag
        switch message {
        case .ping(let number):
            answers.append(.ack(number))
            // Each probe exchanges the inventory heads of both nodes, which repairs lost updates.
            cluster[sender].link.sentSequence = nil
            // Tell the sender that it is suspected, so that it can refute the suspicion.
            if cluster[sender].status == .suspect {
                answers.append(cluster.accusation(of: sender, by: cluster.own.tag))
            }
        case .ack(let number):
            guard !connectivityProbes.handleAck(number, from: sender, &cluster),
                prober.handleAck(number, from: sender, &cluster), cluster[sender].status == .suspect
            else { return }
            // This node has seen the member alive. The other members must wait for its refutation.
            cluster.set(.alive, of: sender)
        case .nack(let number): prober.handleNack(number)
        case .pingRequest(let number, let target):
            prober.relay(number, to: target, for: sender, &cluster)
        case .accusation(let accused, let incarnation, let accuser):
            suspicions.handleAccusation(
                of: accused, incarnation, by: accuser, isDirect: accuser == tag, &cluster)
        case .certifiedRecord(let certifiedRecord): handleCertifiedRecord(certifiedRecord, from: sender)
        case .recordRequest(let wanted):
            if wanted == cluster.own.tag {
                answers.append(.certifiedRecord(cluster.own.certifiedRecord))
            } else if let position = cluster.position(of: wanted) {
                answers.append(.certifiedRecord(cluster[position].certifiedRecord))
            }
        case .headHint(let writer, let low): inventories.handleHint(writer, low, from: sender, &cluster)
        case .head(let epoch, let sequence, let hash, _):
            inventories.handleHead(of: sender, epoch: epoch, sequence: sequence, hash: hash, &cluster)
        case .pull(let writer, let epoch, let after):
            if let answer = inventories.changes(of: writer, epoch: epoch, after: after, cluster) {
                answers.append(answer)
            }
        case .operations(let writer, let epoch, let after, let changes):
            inventories.handleChanges(
                changes, of: writer, epoch: epoch, after: after, isOwn: writer == tag, &cluster)
        case .tooOld(let writer, let epoch, let sequence):
            inventories.handleTooOld(writer, epoch: epoch, sequence, from: sender, &cluster)
        case .ask(let number, let id, let wantsLease, let suspecting):
            let answer = owners.answer(id, wantsLease: wantsLease, suspecting: suspecting, by: tag, &cluster)
            answers.append(
                .owner(number, lease: answer.lease, holders: answer.holders, fetchers: answer.fetchers))
        case .owner(let number, let lease, let holders, let fetchers):
            let answer = OwnerQueries.Answer(lease: lease, holders: holders, fetchers: fetchers)
            owners.handleAnswer(answer, to: number, from: sender, &cluster)
        case .release(let id): owners.leases.end(id, by: tag, now: cluster.now)
        case .granted(let id, let holder):
            owners.noteLease(id, of: holder, by: tag, cluster)
        }
    }

    private mutating func handleCertifiedRecord(_ certifiedRecord: CertifiedMemberRecord, from sender: Int) {
        let record = certifiedRecord.record
        let isOwn = record.node == cluster.own.id
        let position = isOwn ? nil : cluster.position(of: record.node)
        let isKnown =
            isOwn
            ? cluster.own.record.incarnation(above: record) == nil
            : position.map { record.incarnation <= cluster[$0].certifiedRecord.record.incarnation } ?? false
        let isRenewed =
            isOwn
            ? certifiedRecord.certificate?.replaces(cluster.own.certificate) == true
            : position.map {
                certifiedRecord.certificate?.replaces(cluster[$0].certifiedRecord.certificate) == true
            } ?? false
        // A known record needs no signature check. Checks of other records are rate-limited per sender.
        guard
            isKnown && !isRenewed
                || cluster[sender].recordBudget.consume(
                    rate: cluster.configuration.recordRate, now: cluster.now)
        else { return intake.noteFlooding() }
        if isOwn {
            membershipSync.recall(certifiedRecord, &cluster)
        } else {
            cluster.learn(certifiedRecord)
            // A sender that has only talked to that node does not know yet that the node's roles have
            // changed.
            if let position,
                let renewed = cluster.renewedRecord(of: position, showing: certifiedRecord.certificate)
            {
                cluster.send([.certifiedRecord(renewed)], to: sender)
            }
        }
    }
}

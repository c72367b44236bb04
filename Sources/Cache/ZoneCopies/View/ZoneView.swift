package import ChunkStore
package import CopyPlacement
package import Gossip
package import Logging
package import PeerExchange
package import PullThrough
package import Support
internal import Synchronization

/// What this node knows about the other members of its zone: which of them are on its LAN, how large their
/// stores are, and what they have (Sources/Cache/copies.md).
package final class ZoneView: Sendable {
    /// Returns this node's room for copies, or nil if it accepts none.
    package typealias RoomSource = @Sendable () async -> CopyRoom?
    typealias HoldingsSource = @Sendable (_ known: UInt64, _ offset: Int, PeerIdentity) async -> PeerReply

    private struct State {
        var rule: CopyRule
        var own: StoreProfile
        /// Counts the changes to `own` and `rule`.
        var version = 0
        var records: [NodeID: NeighborRecord] = [:]
        /// The blobs that members have dropped, with the time until which gossip may still list them.
        var dropped: [NodeID: [Digest: ContinuousClock.Instant]] = [:]
        var observers: [@Sendable () -> Void] = []
        var room: RoomSource?
        var lacking: Int64 = 0
        /// The store's size, within 2 %.
        var size: Int64 = 0
        /// The last values of `hasOutage` and `isCutOff`.
        var outages = [false, false]
        var holdings: HoldingsSource?
        var uses: (@Sendable ([ProfileRequest.Use], NodeID) -> Void)?
        var hasOutage: (@Sendable () -> Bool)?
        /// When each local member went missing.
        var absent: [NodeID: ContinuousClock.Instant] = [:]
    }

    /// The number of IDs that are looked up in one turn of the gossip loop.
    private static let lookupsAtOnce = 200
    private static let stepsAtOnce = 16
    /// How often the node looks for changes that gossip does not report. It sends nothing to do so.
    private static let checkInterval = Duration.seconds(10)
    private static let gossipLag = Duration.seconds(20)
    /// How long a missing member is expected back with its content.
    private static let absence = Duration.seconds(3600)

    let network: PeerNetwork
    let store: ChunkStore
    let names: SharedNames
    let logger: Logger
    private let probe: LocalityProbe
    private let historyFile: StateFile
    private let state: Mutex<State>
    private let isStale = Watched(false)

    /// Creates the view and starts to answer `PeerService.storeProfile`.
    /// - Parameters:
    ///   - historyFile: the path of this node's uptime history.
    ///   - isOneSite: whether the members are known to be one site even if their zone has no name.
    package init(
        network: PeerNetwork, store: ChunkStore, names: SharedNames, rule: CopyRule, historyFile: String,
        isOneSite: Bool = false, logger: Logger
    ) {
        (self.network, self.store, self.names, self.logger) = (network, store, names, logger)
        self.historyFile = StateFile(historyFile)
        let credentials = network.gossip.credentials
        probe = LocalityProbe(network: network, isSite: isOneSite || credentials.zone != .standard)
        let tag = credentials.secret.tag(of: credentials.id).rawValue
        state = Mutex(State(rule: rule, own: StoreProfile(tag: tag, capacity: 0, isSteady: false)))
        network.services.handle(.storeProfile) { [weak self] request, peer in
            await self?.answer(request, from: peer) ?? .busy(1000)
        }
        network.gossip.observe { [weak self] event in self?.note(event) }
    }

    var clock: any MonotonicClock { network.clock }

    package var rule: CopyRule {
        get { state.withLock { $0.rule } }
        set {
            guard newValue != rule else { return }
            state.withLock { ($0.rule, $0.version) = (newValue, $0.version + 1) }
            changed()
        }
    }

    /// This node's profile, as its neighbors know it.
    package var own: StoreProfile { state.withLock { $0.own } }

    /// The live members of the zone, including the remote ones. A member whose profile is unknown ranks last.
    package var neighbors: [Neighbor] {
        let (members, secret) = (members, network.gossip.credentials.secret)
        let records = state.withLock { $0.records }
        let now = clock.now
        return members.map { member in
            let record = records[member.node]
            let declared = record?.declaration
            let profile = StoreProfile(
                tag: secret.tag(of: member.node).rawValue, capacity: declared?.capacity ?? 0,
                isSteady: declared?.isSteady ?? false)
            return Neighbor(
                member: member, profile: profile,
                locality: record?.locality(over: link(to: member)) ?? .unmeasured, room: record?.room(at: now)
            )
        }
    }

    /// Whether a neighbor has shown that its release neither makes nor accepts copies.
    package func isEarlierRelease(_ node: NodeID) -> Bool {
        state.withLock { $0.records[node]?.isEarlierRelease ?? false }
    }

    /// Sets the source of this node's room. Without one, the node declares that it accepts no copies.
    package func setRoomSource(_ source: @escaping RoomSource) {
        state.withLock { ($0.room, $0.version) = (source, $0.version + 1) }
        changed()
    }

    /// The bytes in use for which this node has found no room in the zone.
    var lacking: Int64 { state.withLock { $0.lacking } }

    func declare(lacking: Int64) {
        let hasChanged = state.withLock { state in
            guard exchange(&state.lacking, with: lacking) != lacking else { return false }
            state.version += 1
            return true
        }
        if hasChanged { changed() }
    }

    func setHoldingsSource(_ source: @escaping HoldingsSource) {
        state.withLock { $0.holdings = source }
    }

    func setUsesHandler(_ handler: @escaping @Sendable ([ProfileRequest.Use], NodeID) -> Void) {
        state.withLock { $0.uses = handler }
    }

    /// Sets the function that tells whether an upstream is unreachable.
    package func setOutageSource(_ source: @escaping @Sendable () -> Bool) {
        state.withLock { $0.hasOutage = source }
    }

    /// Whether an only copy might not be replaced, because an upstream or a holder is out of reach.
    var isCutOff: Bool {
        let now = clock.now
        return hasOutage
            || state.withLock { state in
                state.absent.values.contains { now - $0 < Self.absence }
                    || state.records.values.contains { !$0.isRemote && $0.declaration?.hasOutage == true }
            }
    }

    private var hasOutage: Bool { state.withLock { $0.hasOutage }?() ?? false }

    func values() -> ValueRule {
        ValueRule(copies: rule.copies, isCutOff: isCutOff, isClockFast: store.isClockFast)
    }

    /// Tells the observers that content has gained value.
    func noteUses() { for observer in state.withLock({ $0.observers }) { observer() } }

    /// Calls `handler` whenever the zone's members, their profiles or their inventories have changed. It may
    /// run on the gossip loop, and must return quickly.
    package func observe(_ handler: @escaping @Sendable () -> Void) {
        state.withLock { $0.observers.append(handler) }
    }

    // MARK: holders

    /// Returns the key of a blob, and of the names that point at it, for `CopyRule`.
    package func item(of digest: Digest) -> UInt64 {
        InventoryID(blob: digest, secret: network.gossip.credentials.secret).rawValue
    }

    /// Returns for each reference the neighbors that could serve its name with its digest. For an immutable
    /// name, any content counts. Remote neighbors are omitted, because an outage cuts them off too.
    package func holders(of references: [Reference]) async -> [[Neighbor]] {
        let kinds = references.map { names.kind(of: $0.name) }
        let exact = zip(references, kinds).map { InventoryItem(serving: $0, $1) }
        let digests = references.map(\.digest)
        let near = nearNeighbors
        var found = await holders(of: exact, digests, among: near)
        let earlier = near.filter { isEarlierRelease($0.member.node) }
        guard !earlier.isEmpty else { return found }
        // An earlier release announces only a link's blob, and a mutable name without its target.
        let blobs = references.indices.map { index -> InventoryItem? in
            exact[index] == nil || kinds[index] == .immutable ? nil : .blob(digests[index])
        }
        let mutable = zip(references, kinds).map { $1 == .mutable ? InventoryItem.reference($0.name) : nil }
        let withBlob = await holders(of: blobs, digests, among: earlier)
        let withName = await holders(of: mutable, digests, among: earlier)
        for index in found.indices {
            found[index] += withBlob[index].filter {
                !found[index].contains($0) && (kinds[index] == .link || withName[index].contains($0))
            }
        }
        return found
    }

    /// Returns for each blob the neighbors that have it under any shared name, except for remote ones.
    package func holders(ofBlobs digests: [Digest]) async -> [[Neighbor]] {
        await holders(of: digests.map { .blob($0) }, digests, among: nearNeighbors)
    }

    private var nearNeighbors: [Neighbor] {
        neighbors.filter { !$0.locality.isRemote }
    }

    private func holders(
        of items: [InventoryItem?], _ digests: [Digest], among candidates: [Neighbor]
    ) async -> [[Neighbor]] {
        var found = [[Neighbor]](repeating: [], count: items.count)
        guard !candidates.isEmpty else { return found }
        let byNode = Dictionary(candidates.map { ($0.member.node, $0) }) { first, _ in first }
        let secret = network.gossip.credentials.secret
        for page in items.indices.filter({ items[$0] != nil }).batches(of: Self.lookupsAtOnce) {
            let nodes = await network.gossip.holders(of: page.compactMap { items[$0]?.id(secret: secret) })
            let (dropped, now) = (state.withLock { $0.dropped }, clock.now)
            for (index, nodes) in zip(page, nodes) {
                found[index] = nodes.filter { dropped[$0]?[digests[index]] ?? now <= now }
                    .compactMap { byNode[$0] }
            }
        }
        return found
    }

    /// Stops counting a member's copies of these blobs and of their names, before gossip reports the change.
    package func noteDropped(_ digests: [Digest], by node: NodeID) {
        let expiry = clock.now + Self.gossipLag
        state.withLock { for digest in digests { $0.dropped[node, default: [:]][digest] = expiry } }
        changed()
    }

    /// Replaces a member's room with one that it has just reported. Nil means that it accepts no copies.
    package func noteRoom(_ room: CopyRoom?, at node: NodeID) {
        state.withLock { $0.records[node]?.note(room: room, now: clock.now) }
    }

    // MARK: keeping the view current

    /// Measures the neighbors and exchanges profiles with the local ones until the task is canceled.
    package func run() async {
        var uptime = await UptimeRecorder(file: historyFile, clock: clock, logger: logger)
        await withDiscardingTaskGroup { steps in
            while !Task.isCancelled {
                isStale.update { $0 = false }
                await uptime.update()
                await declare(isSteady: uptime.history.isSteady)
                let (due, wake) = takeDueSteps()
                for (step, member, version) in due {
                    steps.addTask { await self.perform(step, with: member, at: version) }
                }
                // A burst of events causes one pass.
                try? await clock.sleep(for: .milliseconds(100))
                _ = try? await isStale.wait(within: wake - clock.now, clock: clock) { $0 }
            }
        }
        state.withLock { state in
            state.observers = []
            state.room = nil
            state.holdings = nil
            state.uses = nil
            state.hasOutage = nil
        }
    }

    private var members: [MemberView] {
        let zone = network.gossip.credentials.zone
        return network.gossip.members.filter {
            $0.zone == zone && ($0.state == .alive || $0.state == .suspect)
        }
    }

    private func link(to member: MemberView) -> NeighborRecord.Link {
        NeighborRecord.Link(own: network.gossip.endpoint, other: member.endpoint)
    }

    private func note(_ event: GossipEvent) {
        switch event {
        case .joined(let node), .returned(let node), .died(let node), .left(let node), .roles(let node, _):
            let zone = network.gossip.credentials.zone
            if !network.gossip.members.contains(where: { $0.node == node && $0.zone != zone }) { changed() }
        case .inventoryChanged(let node):
            if state.withLock({ $0.records[node]?.isRemote == false }) { changed() }
        case .certified, .revoked: changed()
        default: break
        }
    }

    private func changed() {
        isStale.update { $0 = true }
        for observer in state.withLock({ $0.observers }) { observer() }
    }

    /// Updates this node's profile. The size that a disk allows varies all the time, so a change of less than
    /// a quarter is not declared.
    private func declare(isSteady: Bool) async {
        let size = try? await store.sizeLimit()
        let outages = [hasOutage, isCutOff]
        let hasChanged = state.withLock { state in
            var own = state.own
            own.isSteady = isSteady
            if let size = size.map({ min(max($0, 1), StoreDeclaration.byteLimit) }),
                abs(size - own.capacity) > own.capacity / 4
            {
                own.capacity = size
            }
            // The neighbors may be waiting for the room that a smaller growth brings.
            let hasGrown = size.map { $0 - state.size > state.size / 50 } ?? false
            if let size, hasGrown || size < state.size - state.size / 50 { state.size = size }
            let isAwaited = state.records.values.contains { $0.declaration?.room?.lacking ?? 0 > 0 }
            // An outage changes the next victim.
            let hasOtherValues = exchange(&state.outages, with: outages) != outages
            guard own != state.own || hasGrown && isAwaited || hasOtherValues else { return false }
            (state.own, state.version) = (own, state.version + 1)
            return true
        }
        if hasChanged { changed() }
    }

    /// Forgets what is outdated, and returns the steps to start and the time of the next pass.
    private func takeDueSteps() -> (
        [(NeighborRecord.Step, MemberView, NeighborRecord.Version)], wake: ContinuousClock.Instant
    ) {
        let (members, now) = (members.map { ($0, link(to: $0)) }, clock.now)
        let live = Set(members.map(\.0.node))
        let (due, wake, hasExpired) = state.withLock { state in
            let before = state.dropped.values.reduce(0) { $0 + $1.count }
            state.dropped = state.dropped.mapValues { $0.filter { $0.value > now } }.filter {
                !$0.value.isEmpty
            }
            state.absent = state.absent.filter { !live.contains($0.key) && now - $0.value < Self.absence }
            for (node, record) in state.records where !live.contains(node) {
                // Laptops and runners come and go all the time, and would keep the zone waiting.
                guard let declared = record.declaration, declared.isSteady || !state.own.isSteady else {
                    continue
                }
                state.absent[node] = state.absent[node] ?? now
            }
            state.records = state.records.filter { live.contains($0.key) || $0.value.isBusy }
            var free = Self.stepsAtOnce - state.records.values.count(where: \.isBusy)
            var due: [(NeighborRecord.Step, MemberView, NeighborRecord.Version)] = []
            var wake = now + Self.checkInterval
            for (member, link) in members {
                let version = NeighborRecord.Version(
                    incarnation: member.incarnation, inventorySequence: member.inventorySequence,
                    own: state.version)
                let record = state.records[member.node] ?? NeighborRecord()
                guard let (step, time) = record.next(over: link, at: version, now: now) else { continue }
                if time > now {
                    wake = min(wake, time)
                } else if free > 0 {
                    free -= 1
                    state.records[member.node, default: record].isBusy = true
                    due.append((step, member, version))
                }
            }
            return (due, wake, state.dropped.values.reduce(0) { $0 + $1.count } < before)
        }
        if hasExpired { changed() }
        return (due, wake)
    }

    private func perform(
        _ step: NeighborRecord.Step, with member: MemberView, at version: NeighborRecord.Version
    ) async {
        let link = link(to: member)
        let measured = step == .measure ? await probe.measure(member) : nil
        // A member becomes local together with its profile, because nothing is handed over to it without one.
        let exchanges = step == .exchange || measured?.locality == .local
        let reply = exchanges ? await exchangeProfiles(with: member.node) : nil
        update(member.node) { record in
            if let measured { record.note(measured, over: link, now: clock.now) }
            if exchanges { record.noteExchange(reply, at: version, now: clock.now) }
            record.isBusy = false
        }
    }

    private func exchangeProfiles(with node: NodeID) async -> PeerReply? {
        let request = ProfileRequest.exchange(await declaration()).encoded
        return await network.call(.storeProfile, request, at: node, within: .small(.seconds(3)))
    }

    /// Changes a neighbor's record, and tells the observers if they can see a difference.
    private func update(_ node: NodeID, _ change: (inout NeighborRecord) -> Void) {
        let isNews = state.withLock { state in
            let before = state.records[node] ?? NeighborRecord()
            var record = before
            change(&record)
            state.records[node] = record
            return record.differs(from: before)
        }
        if isNews { changed() } else { isStale.update { $0 = true } }
    }

    /// Returns this node's room, or nil if it accepts no copies.
    func ownRoom() async -> CopyRoom? { await state.withLock { $0.rule.copies > 1 ? $0.room : nil }?() }

    private func declaration() async -> StoreDeclaration {
        var room = await ownRoom()
        room?.lacking = lacking
        let own = own
        var declaration = StoreDeclaration(capacity: own.capacity, isSteady: own.isSteady, room: room)
        declaration.hasOutage = hasOutage
        return declaration
    }

    private func answer(_ bytes: [UInt8], from peer: PeerIdentity) async -> PeerReply {
        guard peer.zone == network.gossip.credentials.zone else {
            return .denied("store profiles are shared only within a zone")
        }
        let request: ProfileRequest?
        do { request = try ProfileRequest(parsing: bytes) } catch { return .failed("\(error)") }
        switch request {
        case .exchange(let declared):
            update(peer.id) { $0.note(declared, now: clock.now) }
            return .ok(await declaration().encoded)
        case .padding(let size): return .ok([UInt8](repeating: 0, count: size))
        case .holdings(let known, let offset):
            return await state.withLock { $0.holdings }?(known, offset, peer) ?? .busy(1000)
        case .uses(let uses):
            guard neighbors.contains(where: { $0.member.node == peer.id && $0.locality == .local }) else {
                return .denied("uses are shared only between local members")
            }
            state.withLock { $0.uses }?(uses, peer.id)
            return .ok([])
        case nil: return .unsupported
        }
    }
}

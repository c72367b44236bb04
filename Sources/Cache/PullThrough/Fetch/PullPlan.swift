import Support
import Upstream

/// A state machine that decides where the next bytes of a body come from and what to do when they stop. It
/// takes the outcome of the last step and the time, and returns the next step. `Transfer` performs the steps,
/// and `SourcePlan` chooses the next source.
///
/// Invariants:
/// - Bytes are appended to others only if both belong to the same body. For a digest-named body, the digest
///   detects bad data. For any other, the bytes must come from the same resource at the same source, have
///   been compared, or be known to have the same digest.
/// - No reader is admitted until a source or a peer has agreed to serve the current request, even if bytes
///   are already on disk.
/// - Peers are tried before sources, at the start and after every interruption. Bytes from outside the zone,
///   from peers or sources, are fetched under the lease that came with the peers' response. A node that loses
///   the lease follows its new holder.
/// - Peers are passed over for a much faster source only until that source fails.
/// - If no source serves the body, the plan asks peers that have become known as holders, and waits for busy ones.
/// - A transfer without readers ends, unless little is missing. The received bytes are kept: on disk if the
///   digest is known, otherwise for `TransferPolicy.parkedFor`.
/// - If only ranges far beyond the contiguous prefix of a large body are read, only those ranges are fetched,
///   until much of the body has been requested.
/// - When the disk accepts no more writes, bytes are relayed in order, from one peer or source after another.
package struct PullPlan: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// The properties of the requested body and of its sources.
    package struct Body: Sendable {
        /// For each source, whether the next source may be tried after any failure.
        package var fallsBack: [Bool] = [false]
        package var isDigestNamed = false
        /// The size in bytes, if a trusted source gives it in advance.
        package var size: Int64?
        /// The maximum size in bytes.
        package var limit = Int64.max
        /// A body up to this size, in bytes, is fetched whole when a range of it is requested.
        package var fillLimit = Int64.max
        /// The first byte that the first reader needs.
        package var firstByte: Int64 = 0
        /// The number of bytes that the first reader needs; nil for the rest of the body.
        package var firstCount: Int64?
        /// Whether peers may be used.
        package var asksNodes = false
        /// Whether peers are asked only once the sources have failed.
        package var asksNodesLast = false
        /// Whether the client is in the middle of a pull, as shown by the manifest that this node served.
        package var isOfPull = false
        /// Whether the body is fetched to the end even without readers.
        package var isForNobody = false

        package init() {}
    }

    /// Skipping fewer bytes than this is not worth a new request.
    private static let worthSkipping: Int64 = 1 << 20
    /// The maximum number of consecutive attempts on peers that deliver nothing.
    private static let nodeTries = 4
    /// The number of those attempts that go to peers in other zones.
    private static let farTries = 2
    /// The minimum number of attempts left after the WAN link recovers, to find the peer that resumes the
    /// download.
    private static let laterTries = 2
    /// A lease lost later than this is no reason to follow its new holder, which has fewer bytes.
    static let followWithin = Duration.seconds(5)

    let body: Body
    let policy: TransferPolicy
    private(set) var sources: SourcePlan
    private var step: Step?

    private(set) var total: Int64?
    /// The end of the contiguous prefix processed so far.
    private(set) var offset: Int64 = 0
    /// The offset of the next byte of the current response.
    private var position: Int64 = 0
    /// Whether an earlier transfer left a partial download.
    private var hasRemains = false
    /// When the readers were admitted, and the offset at that time.
    private(set) var begun: (at: Instant, offset: Int64)?
    private(set) var isPassedOn = false
    /// Whether a source resumed the body after earlier bytes.
    private var isContinued = false

    /// Whether the bytes currently come from peers rather than from a source.
    private(set) var isFromNodes = false
    /// Whether any bytes came from peers.
    package private(set) var hasNodesBytes = false
    /// The digest that the peers report, for bytes that came only from peers.
    private var nodesDigest: Digest?
    private var nodeTriesLeft = Self.nodeTries
    /// Whether a much faster source may be preferred to peers.
    private(set) var mayPassNodes = true
    /// Whether peers that have the body were passed over for a source.
    private(set) var hasPassedNodes = false
    /// Whether peers are not to be asked yet, because the sources may still deliver the body.
    private var postponesNodes = false
    /// Whether gossip has named a further holder since the peers were asked.
    private var hasLateHolder = false
    /// Whether the holders in this zone were outpaced.
    private(set) var localZoneIsSlow = false
    private var backoff = BusyPeerBackoff()
    private var leasedAt: Instant?
    private var followsLeft = 2
    /// Whether all sources were unreachable, or the followed peer received nothing, and no bytes have arrived
    /// since.
    private var wasCut = false

    /// Whether the main transfer is paused and ranges are fetched with separate requests.
    private(set) var isLazy = false
    /// The number of bytes requested in ranges beyond the contiguous prefix; nil if the whole body is needed.
    var asked: Int64? = 0
    /// The ranges that separate requests are fetching.
    var parts: [Range<Int64>] = []

    package init(_ body: Body, policy: TransferPolicy = TransferPolicy()) {
        (self.body, self.policy) = (body, policy)
        sources = SourcePlan(
            fallsBack: body.fallsBack, isDigestNamed: body.isDigestNamed, isOfPull: body.isOfPull,
            policy: policy)
        if body.asksNodesLast { (postponesNodes, nodeTriesLeft) = (true, 0) }
    }

    // MARK: steps

    /// - Parameter isWanted: whether the body has a reader, or a peer requested it a moment ago.
    package mutating func next(_ event: Event, isWanted: Bool = true, now: Instant) -> Step {
        let next = step(after: event, isWanted, now)
        step = next
        return next
    }

    private mutating func step(after event: Event, _ isWanted: Bool, _ now: Instant) -> Step {
        switch (step, event) {
        case (nil, .start(let contiguousEnd, let size)):
            hasRemains = contiguousEnd != nil
            if let size, let listed = body.size, size != listed { return .drop }
            total = body.size ?? size
            // Even if the body is complete, request its last byte: a source or peer must confirm that this
            // client may read it.
            offset = min(contiguousEnd ?? 0, total.map { max(0, $0 - 1) } ?? .max)
            return choose(now)

        case (.askNodes, .offered(let size, let digest, let isLeased)) where continues(size, digest):
            (isFromNodes, nodesDigest, leasedAt) = (true, digest, isLeased ? now : nil)
            total = total ?? size
            return proceed()
        case (.askNodes, .offered(_, _, let isLeased)):
            backoff.isBusy = false
            return askSources(now, leased: isLeased)
        case (.askNodes(let localZoneFailed), .notOffered(let isLeased, let isBusy)):
            // After the local zone has failed, its peers are not asked again, so keep their busy state.
            backoff.isBusy = isBusy || localZoneFailed && backoff.isBusy
            return askSources(now, leased: isLeased)
        case (.askNodes, .passedOver(let isLeased)):
            (hasPassedNodes, backoff.isBusy) = (true, false)
            return askSources(now, leased: isLeased)
        case (.fetchFromNodes, .outpaced(let contiguousEnd, let gained, let areRemote)):
            (offset, hasNodesBytes) = (contiguousEnd, hasNodesBytes || gained)
            if offset == total { return .finish(size: offset) }
            hasPassedNodes = true
            if areRemote { return askSources(now, leased: leasedAt != nil) }
            // Only the holder of the lease leaves the zone.
            localZoneIsSlow = true
            return .askNodes()
        case (.fetchFromNodes, .stopped(let contiguousEnd, let gained, let isBusy)):
            // The peers in this zone may still be busy when those in other zones deliver nothing.
            let wereBusy = backoff.isBusy && nodeTriesLeft <= Self.farTries
            if gained { backoff = BusyPeerBackoff() }
            backoff.isBusy = isBusy || wereBusy
            hasNodesBytes = hasNodesBytes || gained
            // The followed peer may be waiting for the WAN link. Assume so only once, because it may also be
            // stuck.
            if !gained, nodeTriesLeft == Self.nodeTries, leasedAt == nil { wasCut = true }
            nodeTriesLeft = gained ? Self.nodeTries : nodeTriesLeft - 1
            offset = contiguousEnd
            if offset == total { return .finish(size: offset) }
            return isWanted || continuesWithoutReaders(received: offset) ? choose(now) : rest()

        case (.ask, .answered)
        where wasCut && leasedAt == nil && body.asksNodes && body.isDigestNamed && !isPassedOn:
            // When the WAN link recovers, all nodes get a response at the same time. Only one of them should
            // continue.
            (wasCut, nodeTriesLeft) = (false, max(nodeTriesLeft, Self.laterTries))
            sources.relinquish()
            return .askNodes()
        case (.ask(let ask), .answered(let start, let size, let validator)):
            wasCut = false
            return answered(start, size, validator, isProbe: ask.to != nil, now)
        case (.ask, .failed(.refused(let refusal))) where refusal.status == 416 && mayDrop: return .drop
        case (.ask, .failed(let failure)):
            sources.failed(failure)
            return ask(now)
        case (.wait, .done):
            guard sources.isOutage else { return ask(now) }
            (wasCut, nodeTriesLeft) = (true, Self.nodeTries)
            return choose(now)
        case (.waitForSlot, .done):
            guard isWanted else { return rest() }
            (wasCut, nodeTriesLeft) = (wasCut || sources.isOutage, Self.nodeTries)
            sources.relinquish()
            return choose(now)
        case (.drop, .done):
            (hasRemains, offset, total) = (false, 0, body.size)
            sources.relinquish()
            return choose(now)

        case (.begin, .done):
            letIn(now)
            return proceed()
        case (.begin, .refused) where isFromNodes:
            // Relayed bytes must arrive in order, which these peers do not guarantee.
            (nodeTriesLeft, total) = (0, body.size)
            return askSources(now)
        case (_, .refusedFromNodes(let contiguousEnd)):
            hasNodesBytes = hasNodesBytes || contiguousEnd > offset
            if step == .fetchFromNodes { offset = contiguousEnd }
            fallthrough
        case (.begin, .refused), (.read, .refused):
            if begun == nil { letIn(now) }
            (isPassedOn, sources.onlyContinues) = (true, true)
            return .switchToRelay(from: offset)
        case (.switchToRelay, .done): return proceed()

        case (.compare, .answered(_, _, let validator)):
            position = offset
            sources.gives(validator: validator)
            return proceed()
        case (.compare, .differs):
            sources.differs()
            return ask(now)
        case (.read, .received(let end, let present, let lostLease)):
            backoff = BusyPeerBackoff()
            (offset, position) = (end, end)
            if body.isDigestNamed, present >= end + Self.worthSkipping { return skip(to: present, now) }
            if lostLease, follows(now) { return choose(now) }
            return isWanted || continuesWithoutReaders(received: offset) ? proceed() : rest()
        case (.read, .filledGap(let present)): return skip(to: present, now)
        case (.compare, .failed(let failure)), (.read, .failed(let failure)):
            if hasPassedNodes { returnToNodes() }
            sources.failed(failure)
            return choose(now)
        case (.read, .differs): return .giveUp(.contradicted(by: sources.current ?? 0, at: offset))
        case (.read, .ended): return .finish(size: offset)

        case (.waitForDemand, .timedOut) where !isWanted: return .giveUp(.unwanted)
        case (.waitForDemand(let timeout), .done), (.waitForDemand(let timeout), .timedOut):
            guard isLazy ? wantsWhole : isWanted else { return .waitForDemand(timeout) }
            isLazy = false
            sources.relinquish()
            return choose(now)

        default: preconditionFailure("\(event) cannot follow \(step.map { "\($0)" } ?? "nothing")")
        }
    }

    /// Chooses peers if they may continue the received bytes, and sources otherwise.
    private mutating func choose(_ now: Instant) -> Step {
        guard mayAskNodes, nodeTriesLeft > 0 else { return askSources(now) }
        return .askNodes(localZoneFailed: nodeTriesLeft <= Self.farTries)
    }

    private var mayAskNodes: Bool {
        body.asksNodes && !isPassedOn && (body.isDigestNamed || sources.current == nil)
    }

    /// Returns whether the body that peers offer can continue the received bytes.
    private func continues(_ size: Int64?, _ digest: Digest?) -> Bool {
        guard size == nil || total == nil || size == total else { return false }
        return body.isDigestNamed || !hasNodesBytes || digest != nil && digest == nodesDigest
    }

    private mutating func askSources(_ now: Instant, leased: Bool = false) -> Step {
        (isFromNodes, leasedAt) = (false, leased ? now : nil)
        return ask(now)
    }

    private mutating func ask(_ now: Instant) -> Step {
        switch sources.next(from: offset, now: now) {
        case .ask(var ask):
            // Probe the size first: it decides how much of the body is fetched for a range far beyond the
            // contiguous prefix.
            if body.isDigestNamed, sources.current == nil, isRemote { ask.to = ask.from + 1 }
            return .ask(ask)
        case .wait where hasUntriedNodes && !postponesNodes, .giveUp where hasUntriedNodes:
            returnToNodes()
            return .askNodes()
        case .wait(let pause): return waitForSlot(now) ?? .wait(pause)
        case .giveUp(let failure):
            if let other = sources.differing { return .giveUp(.contradicted(by: other, at: offset)) }
            return waitForSlot(now) ?? .giveUp(backoff.isBusy ? .busy(failure) : .failed(failure))
        }
    }

    private var hasUntriedNodes: Bool { mayReturnToNodes || (hasLateHolder || postponesNodes) && mayAskNodes }

    /// Records a holder that was not known when the peers were asked, as in the first moments after a start.
    package mutating func noteLateHolder() { hasLateHolder = true }

    private mutating func returnToNodes() {
        (hasLateHolder, postponesNodes) = (false, false)
        (mayPassNodes, hasPassedNodes, localZoneIsSlow) = (false, false, false)
        nodeTriesLeft = Self.nodeTries
    }

    /// Whether peers that were passed over could continue the body.
    var mayReturnToNodes: Bool { hasPassedNodes && mayAskNodes }

    private mutating func waitForSlot(_ now: Instant) -> Step? {
        guard mayAskNodes, !body.isForNobody else { return nil }
        return backoff.next(now, within: policy.retryWindow).map { .waitForSlot($0) }
    }

    /// Whether an earlier transfer left a partial download that has no readers yet.
    private var mayDrop: Bool { hasRemains && begun == nil }

    /// Whether the body may exceed the fill limit, and the first reader needs a range that is small or far
    /// beyond the received bytes.
    private var isRemote: Bool {
        guard begun == nil, total ?? .max > body.fillLimit else { return false }
        return body.firstByte > offset + TransferPolicy.nearby
            || body.firstCount.map { $0 < (total ?? .max) / 2 } ?? false
    }

    private mutating func answered(
        _ start: Int64, _ size: Int64?, _ validator: String?, isProbe: Bool, _ now: Instant
    ) -> Step {
        let isOther = body.size == nil && total != nil && size != nil && size != total
        if isOther, mayDrop { return .drop }
        guard !isOther, start == 0 || sources.accepts(validator), start == offset || !isPassedOn else {
            sources.differs()
            return ask(now)
        }
        total = total ?? size
        isContinued = isContinued || start > 0
        if start == offset || isProbe { sources.gives(validator: start == 0 ? validator : sources.validator) }
        position = start
        isLazy = isRemote && total ?? 0 > body.fillLimit && (body.isDigestNamed || validator != nil)
        if isProbe, !isLazy, total.map({ $0 > offset + 1 }) ?? true {
            sources.relinquish()
            return ask(now)
        }
        return proceed()
    }

    /// Returns the next step toward reading the bytes that a peer or a source has offered.
    private mutating func proceed() -> Step {
        guard begun != nil else { return .begin(size: total) }
        if isFromNodes { return .fetchFromNodes }
        if isLazy { return .waitForDemand(policy.parkedFor) }
        if position < offset {
            sources.reread(offset)
            return .compare(upTo: offset)
        }
        return .read(offset..<max(offset, min(total ?? .max, body.limit)))
    }

    /// Records that a source is a node.
    package mutating func note(node source: Int) { sources.nodes.insert(source) }

    /// Records that the piece after the contiguous prefix, part of which came from peers, has arrived up to
    /// `end`. It is withheld until it is complete.
    package mutating func holdsBack(upTo end: Int64) { (hasNodesBytes, sources.heldBack) = (true, end) }

    private mutating func letIn(_ now: Instant) {
        begun = (now, offset)
        sources.hasReaders = true
    }

    /// Resumes after bytes that peers or range requests have already fetched.
    private mutating func skip(to end: Int64, _ now: Instant) -> Step {
        offset = end
        if offset == total { return .finish(size: offset) }
        sources.relinquish()
        return ask(now)
    }

    /// Returns whether to follow a peer that has since been granted the lease, instead of fetching the rest a
    /// second time. This happens when owners were temporarily unreachable, or a site nearer to the upstream has come later.
    private mutating func follows(_ now: Instant) -> Bool {
        guard let since = leasedAt, now - since < Self.followWithin, followsLeft > 0, body.isDigestNamed,
            let total, total - offset > TransferPolicy.nearby
        else { return false }
        followsLeft -= 1
        sources.relinquish()
        return true
    }

    /// Returns whether this node would follow a site that has begun to fetch later, and must first catch up with it.
    package func mayChangeSource(having count: Int64) -> Bool {
        guard followsLeft > 0, !isPassedOn else { return false }
        // Without a digest, other bytes cannot continue those of a source.
        guard body.isDigestNamed else { return count == 0 && (begun == nil || isFromNodes) }
        return count <= (total ?? .max) / 4
    }

    /// Returns whether a transfer without readers continues: less than half of the body, or less than
    /// `finishLimit`, is missing.
    package func continuesWithoutReaders(received: Int64) -> Bool {
        guard !body.isForNobody, let total else { return true }
        let missing = total - received
        return missing < policy.finishLimit || missing < received
    }

    /// Returns the step for a body that has no readers and is far from complete.
    private func rest() -> Step {
        body.isDigestNamed || isPassedOn ? .giveUp(.unwanted) : .waitForDemand(policy.parkedFor)
    }

    /// Whether the body is being fetched from outside the zone, or is about to be. Peers may rely on this.
    package var isFed: Bool { isFromNodes ? leasedAt != nil : !backoff.isBusy }

    /// The strong validator from the source that sent the last bytes.
    package var validator: String? { sources.validator }

    /// The end of the bytes that are known to belong to the same body; nil if all received bytes do. Without
    /// a digest, the bytes ahead of a source's position may differ: they came from peers or from an earlier
    /// version at a source.
    package var sureEnd: Int64? {
        let isOne = body.isDigestNamed || isFromNodes || isLazy
        return isOne || !hasNodesBytes && asked == 0 ? nil : offset
    }

    // MARK: the end

    /// Returns whether the body is fetched again from the start after `failure`. The restart asks peers last
    /// if they contributed bytes.
    package func restarts(after failure: FetchFailure) -> Bool {
        switch failure {
        case .bytesDiffer: true
        case .mismatch:
            hasNodesBytes || hasRemains || isContinued || body.isDigestNamed && body.fallsBack.count > 1
        default: false
        }
    }
}

import Support

/// Replicates inventories between this node and the other members (Sources/Gossip/wire-formats.md).
///
/// Each node numbers the changes to its own inventory. Gossip carries only these sequence numbers; a node
/// that is behind pulls the missing changes, or reads a snapshot over TCP if they are too old. A lost
/// datagram therefore loses no data, and the cost of a burst is proportional to its changes.
///
/// Changes from other zones cross the WAN once, to this zone's gateway, which serves them to the rest of the
/// zone.
package struct InventorySync: Sendable {
    /// The maximum number of changes in one datagram.
    private static let changesLimit = 120
    /// The minimum interval between pulls of new changes from a member of another zone.
    private static let farPause = Duration.seconds(2)

    /// The positions of the members with missing changes, in order of detection.
    private var behind: [Int] = []
    /// The elements of `behind` as a set. Used only for lookups.
    private var isListed: Set<Int> = []

    /// Schedules a pull if any of the member's changes are missing.
    mutating func follow(_ position: Int, _ inventory: MemberInventory) {
        guard inventory.isBehind, isListed.insert(position).inserted else { return }
        behind.append(position)
    }

    /// Requests the missing changes.
    mutating func pull(_ cluster: inout ClusterView) {
        guard !behind.isEmpty else { return }
        let count = behind.count
        behind.removeAll { !cluster[$0].inventory.isBehind || !cluster[$0].isReached }
        if behind.count < count { isListed = Set(behind) }
        let gateway = cluster.gateway
        for position in behind {
            let isNear = cluster.isNear(position)
            let copies = isNear ? 2 : gateway == nil ? 0 : 3
            guard let source = cluster[position].inventory.nextSource(now: cluster.now, copies: copies) else {
                continue
            }
            let copy = isNear ? cluster.pick(1, besides: position).first : gateway
            let other = source == .copy ? copy : nil
            let log = cluster[position].inventory.log
            cluster.send(
                [.pull(cluster[position].tag, epoch: log.epoch, after: log.sequence)], to: other ?? position)
        }
    }

    /// Handles a hint from any member that a log has advanced. The hint is rebroadcast only after the log's
    /// writer has confirmed it, so forged hints do not spread.
    package mutating func handleHint(
        _ tag: NodeTag, _ low: UInt32, from sender: Int? = nil, _ cluster: inout ClusterView
    ) {
        guard let position = cluster.position(of: tag) else { return }
        if cluster[position].inventory.noteHint(low) {
            follow(position, cluster[position].inventory)
        } else if let sender, cluster.isNear(sender), !cluster.isNear(position) {
            cluster[position].inventory.resetBackoff()
        }
    }

    /// Handles a member's report of the head of its own log.
    package mutating func handleHead(
        of position: Int, epoch: UInt64, sequence: UInt64, hash: UInt64, _ cluster: inout ClusterView
    ) {
        if epoch != cluster[position].inventory.log.epoch {
            // The record for this boot either has not arrived yet or is obsolete.
            guard epoch == cluster[position].certifiedRecord.record.inventoryEpoch else { return }
            cluster[position].inventory = MemberInventory(epoch: epoch)
        }
        let outcome = cluster[position].inventory.confirm(sequence: sequence, hash: hash, now: cluster.now)
        if let outcome { handleOutcome(position, outcome, &cluster) }
    }

    /// Applies changes to a member's log, received from that member or from another one.
    package mutating func handleChanges(
        _ changes: [InventoryChange], of tag: NodeTag, epoch: UInt64, after: UInt64, isOwn: Bool,
        _ cluster: inout ClusterView
    ) {
        guard let position = cluster.position(of: tag), cluster[position].inventory.log.epoch == epoch,
            let outcome = cluster[position].inventory.apply(
                changes, after: after, isOwn: isOwn, now: cluster.now)
        else { return }
        handleOutcome(position, outcome, &cluster)
        if isOwn, !cluster.isNear(position) {
            cluster[position].inventory.rest(until: cluster.now + Self.farPause)
        }
        if !changes.isEmpty { cluster.report(.inventoryChanged(cluster[position].node)) }
    }

    private mutating func handleOutcome(
        _ position: Int, _ outcome: MemberInventory.Outcome, _ cluster: inout ClusterView
    ) {
        // Members of this zone pull remote changes from this node, so announce them only after they have
        // arrived.
        if let sequence = outcome.news, cluster.isNear(position) || !cluster[position].inventory.isBehind {
            cluster.spreadHint(of: cluster[position].tag, sequence)
        }
        if outcome.wasWrong {
            let node = cluster[position].node
            cluster.report(
                .alarm(
                    "this node's list of the content cached on \(node) is inconsistent; fetching the list again"
                ))
        }
        follow(position, cluster[position].inventory)
    }

    /// - Returns: nil if the log's writer is unknown.
    func changes(of tag: NodeTag, epoch: UInt64, after: UInt64, _ cluster: ClusterView) -> GossipMessage? {
        guard
            let log = tag == cluster.own.tag
                ? cluster.own.log : cluster.position(of: tag).map({ cluster[$0].inventory.log })
        else { return nil }
        guard log.epoch == epoch, let changes = log.operations(after: after, limit: Self.changesLimit) else {
            return .tooOld(tag, epoch: log.epoch, sequence: log.sequence)
        }
        return .operations(tag, epoch: epoch, after: after, changes)
    }

    /// - Returns: nil if the inventory's node is unknown.
    func page(_ request: InventoryPageRequest, _ cluster: inout ClusterView) -> InventoryPage? {
        if request.tag == cluster.own.tag {
            return cluster.own.log.page(of: request.tag, after: request.after)
        }
        return cluster.position(of: request.tag).map {
            cluster[$0].inventory.log.page(of: request.tag, after: request.after)
        }
    }

    // MARK: snapshots

    /// Handles a response that says the sender no longer has the requested changes.
    package mutating func handleTooOld(
        _ tag: NodeTag, epoch: UInt64, _ sequence: UInt64, from sender: Int, _ cluster: inout ClusterView
    ) {
        guard let position = cluster.position(of: tag) else { return }
        if position == sender { return readWhole(of: position, epoch: epoch, &cluster) }
        // A member other than the writer may simply be behind.
        guard !cluster.isNear(position), sender == cluster.gateway,
            sequence > cluster[position].inventory.log.sequence
        else { return }
        readWhole(of: position, epoch: epoch, copy: sender, &cluster)
    }

    /// - Parameter copy: the member whose replica to read, or nil to read from the writer.
    package mutating func readWhole(
        of position: Int, epoch: UInt64, copy: Int? = nil, _ cluster: inout ClusterView
    ) {
        guard cluster[position].inventory.log.epoch == epoch,
            cluster[position].inventory.beginSnapshot(of: copy, now: cluster.now)
        else { return }
        askForPage(of: position, after: nil, &cluster)
    }

    private func askForPage(of position: Int, after: UInt64?, _ cluster: inout ClusterView) {
        let request = InventoryPageRequest(tag: cluster[position].tag, after: after)
        let source = cluster[position].inventory.copyRead ?? position
        cluster.exchange(
            request.encoded, for: .page(of: position), at: cluster[source].endpoint,
            expecting: cluster[source].node)
    }

    /// - Parameter answer: the response to the page request, or nil if none arrived.
    package mutating func handlePage(_ answer: [UInt8]?, of position: Int, _ cluster: inout ClusterView) {
        guard cluster[position].inventory.isReading else { return }
        let isCopy = cluster[position].inventory.copyRead != nil
        do throws(WireError) {
            let page = try InventoryPage(parsing: answer ?? [])
            guard page.tag == cluster[position].tag else {
                throw .malformed("the peer sent the cached content list of a different member than requested")
            }
            if let last = try cluster[position].inventory.add(page) {
                return askForPage(of: position, after: last, &cluster)
            }
            if !cluster.isNear(position), !isCopy {
                cluster.spreadHint(of: cluster[position].tag, cluster[position].inventory.log.sequence)
            }
            cluster.report(.inventoryChanged(cluster[position].node))
        } catch {
            // The request is retried after a delay.
            cluster[position].inventory.failSnapshot(now: cluster.now)
        }
        follow(position, cluster[position].inventory)
    }
}

import Support

import struct FoundationEssentials.Date

/// The gossip state stored on disk: the boot number, the last known time, the trust state and the known
/// members.
struct PersistedState {
    static let version: UInt8 = 1
    static let recordLimit = 16_384

    var boot: UInt32 = 0
    var time = TrustedClock.build
    var trust: [UInt8] = []
    /// A member has no history if a release up to 0.5.0 wrote the state.
    var members: [(certifiedRecord: CertifiedMemberRecord, history: MemberHistory?)] = []
    /// The system's wall-clock time when the state was written.
    var written = Date(seconds: 0)
    var former: [FormerMembers.Entry] = []
    /// Whether the entire state could be decoded.
    private(set) var isWhole = false

    /// Decodes as much of `bytes` as possible, so that a corrupt file loses state but does not prevent
    /// startup.
    init(_ bytes: [UInt8], now: GossipTime = GossipTime()) {
        var reader = WireReader(bytes)
        do throws(WireError) {
            guard try reader.read(UInt8.self) == Self.version else { return }
            boot = try reader.read()
            time = Date(seconds: try reader.read())
            trust = Array(try reader.readBlock(limit: 1 << 24))
            var indices: [Int] = []
            let count = try reader.readCount(limit: Self.recordLimit)
            for index in 0..<count {
                guard let certifiedRecord = try CertifiedMemberRecord.readable(from: &reader) else {
                    continue
                }
                members.append((certifiedRecord, nil))
                indices.append(index)
            }
            if !reader.isAtEnd {
                guard let histories = MemberHistory.readList(from: &reader, count: count, now: now) else {
                    return
                }
                for (member, index) in indices.enumerated() { members[member].history = histories[index] }
                written = Date(seconds: try reader.read())
                for _ in 0..<(try reader.readCount(limit: FormerMembers.limit)) {
                    former.append(try FormerMembers.Entry(from: &reader))
                }
            }
            isWhole = true
        } catch { return }
    }

    /// - Returns: whether the entire trust state could be decoded.
    @discardableResult
    func restoreTrust(into value: inout Trust) -> Bool {
        var reader = WireReader(trust)
        return (try? value.restore(from: &reader)) != nil
    }

    /// Adds the saved members, which count as dead until they are heard from.
    func restoreMembers(into cluster: inout ClusterView, wall: Date) {
        // A clock that was wrong can only make this node forget sooner a short-lived member that was already gone.
        let downtime = written < TrustedClock.build ? 0 : max(0, wall.timeIntervalSince(written))
        // An expired member stays known, as without a restart. Otherwise its renewal could be rejected as a late join.
        let isStrict = cluster.trust.strictExpiry
        cluster.trust.strictExpiry = false
        defer { cluster.trust.strictExpiry = isStrict }
        for (certifiedRecord, saved) in members {
            var history = saved ?? MemberHistory(now: cluster.now)
            if saved == nil { history.isIncomplete = true }
            history.addDowntime(.seconds(downtime))
            history.set(isReached: false, now: cluster.now)
            cluster.learn(certifiedRecord, spreads: false)
            guard let position = cluster.position(of: certifiedRecord.record.node) else { continue }
            if cluster[position].status != .left { cluster.set(.dead, of: position) }
            cluster[position].history = history
        }
        for entry in former {
            let tag = cluster.own.credentials.secret.tag(of: entry.node)
            cluster.former.add(entry, as: tag)
        }
    }

    static func isWhole(_ bytes: [UInt8], for trust: Trust) -> Bool {
        var trust = trust
        let kept = PersistedState(bytes)
        return kept.isWhole && kept.restoreTrust(into: &trust)
    }
}

extension GossipCore {
    var stateToKeep: [UInt8] {
        var writer = WireWriter()
        writer.write(PersistedState.version)
        writer.write(ownRecord.incarnation.boot)
        writer.write(clock.floor.seconds)
        var inner = WireWriter()
        cluster.trust.encode(into: &inner)
        writer.writeBlock(inner.bytes)
        // A member that has left needs its record only if its roles changed: it could return with its old
        // certificate.
        func needsRecord(_ position: Int) -> Bool {
            cluster[position].status != .left
                || cluster[position].certifiedRecord.certificate?.isRenewal == true
        }
        let known = cluster.known
        let members = known.filter(needsRecord).prefix(PersistedState.recordLimit)
        writer.writeNumber(members.count)
        for position in members { cluster[position].certifiedRecord.write(to: &writer) }
        MemberHistory.write(members.map { cluster[$0].history }, to: &writer, now: cluster.now)
        writer.write(wall.seconds)
        let left = known.filter { !needsRecord($0) }.compactMap {
            cluster.formerEntry(of: $0, isForgotten: false)
        }
        let former = (cluster.former.all + left).suffix(FormerMembers.limit)
        writer.writeNumber(former.count)
        for entry in former { entry.write(to: &writer) }
        return writer.bytes
    }

    /// The length of the prefix of the persisted state that contains the time, in bytes.
    public static let keptTimePrefix = 13

    /// Returns the revocation list in the persisted state, or nil if it is absent or cannot be decoded.
    public static func keptRevocations(_ state: [UInt8]) -> RevocationList? {
        var reader = WireReader(PersistedState(state).trust)
        return try? RevocationList.readBlock(from: &reader)
    }

    /// Returns an address of each member in the persisted state.
    package static func keptEndpoints(_ state: [UInt8], from own: [Endpoint]) -> [Endpoint] {
        PersistedState(state).members.map { $0.certifiedRecord.record.endpoint(from: own) }
    }

    /// Returns the time stored in the first bytes of the state file, or nil if they are not of this version.
    public static func keptTime(_ prefix: [UInt8]) -> Date? {
        guard prefix.count >= keptTimePrefix, prefix[0] == PersistedState.version else { return nil }
        return PersistedState(prefix).time
    }
}

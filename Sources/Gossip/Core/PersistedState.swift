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
    var certifiedRecords: [CertifiedMemberRecord] = []
    /// Whether the entire state could be decoded.
    private(set) var isWhole = false

    /// Decodes as much of `bytes` as possible, so that a corrupt file loses state but does not prevent
    /// startup.
    init(_ bytes: [UInt8]) {
        var reader = WireReader(bytes)
        do throws(WireError) {
            guard try reader.read(UInt8.self) == Self.version else { return }
            boot = try reader.read()
            time = Date(seconds: try reader.read())
            trust = Array(try reader.readBlock(limit: 1 << 24))
            for _ in 0..<(try reader.readCount(limit: Self.recordLimit)) {
                if let certifiedRecord = try CertifiedMemberRecord.readable(from: &reader) {
                    certifiedRecords.append(certifiedRecord)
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
        // Forget members that have left, unless their roles changed: such a member could return with its old
        // certificate.
        let known = cluster.members.filter {
            $0.status != .left || $0.certifiedRecord.certificate?.isRenewal == true
        }.prefix(PersistedState.recordLimit)
        writer.writeNumber(known.count)
        for member in known { member.certifiedRecord.write(to: &writer) }
        return writer.bytes
    }

    /// The length of the prefix of the persisted state that contains the time, in bytes.
    public static let keptTimePrefix = 13

    /// Returns the revocation list in the persisted state, or nil if it is absent or cannot be decoded.
    public static func keptRevocations(_ state: [UInt8]) -> RevocationList? {
        var reader = WireReader(PersistedState(state).trust)
        return try? RevocationList.readBlock(from: &reader)
    }

    /// Returns the time stored in the first bytes of the state file, or nil if they are not of this version.
    public static func keptTime(_ prefix: [UInt8]) -> Date? {
        guard prefix.count >= keptTimePrefix, prefix[0] == PersistedState.version else { return nil }
        return PersistedState(prefix).time
    }
}

import Synchronization

/// A cache of verified signatures, member records and shared secrets for the nodes of one process.
package final class SignatureCache: Sendable {
    private let known = Mutex<Set<[UInt8]>>([])
    private let secrets = Mutex<[[UInt8]: [UInt8]]>([:])
    private let certifiedRecords = Mutex<[[UInt8]: CertifiedMemberRecord]>([:])
    private let limit: Int

    package init(limit: Int = 65_536) { self.limit = limit }

    /// Returns whether `encoded` was verified before or passes `check` now.
    package func isGood(_ encoded: [UInt8], _ check: () -> Bool) -> Bool {
        let digest = Blake2b.hash(encoded, count: 32)
        if known.withLock({ $0.contains(digest) }) { return true }
        guard check() else { return false }
        known.withLock { known in
            if known.count >= limit { known.removeAll() }
            known.insert(digest)
        }
        return true
    }

    /// Interns a record, so that all nodes share one copy of it.
    package func shared(_ certifiedRecord: CertifiedMemberRecord) -> CertifiedMemberRecord {
        certifiedRecords.withLock { certifiedRecords in
            if let known = certifiedRecords[certifiedRecord.record.encoded],
                known.certificate == certifiedRecord.certificate
            {
                return known
            }
            if certifiedRecords.count >= limit { certifiedRecords.removeAll() }
            certifiedRecords[certifiedRecord.record.encoded] = certifiedRecord
            return certifiedRecord
        }
    }

    /// Returns the X25519 secret of a pair of nodes, computed once for both sides.
    package func shared(_ key: NodeKey, _ node: NodeID) -> [UInt8]? {
        let pair = [key.id.bytes, node.bytes].sorted { $0.lexicographicallyPrecedes($1) }.flatMap(\.self)
        if let known = secrets.withLock({ $0[pair] }) { return known }
        guard let secret = key.sharedSecret(with: node) else { return nil }
        secrets.withLock { $0[pair] = secret }
        return secret
    }
}

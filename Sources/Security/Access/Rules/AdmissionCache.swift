import Synchronization

/// The recent admissions of clients with a provider's token. Such a token is long, and has many labels to match.
final class AdmissionCache: Sendable {
    struct Key: Hashable {
        let header: String
        let client: String?
        let resource: AccessResource

        func hash(into hasher: inout Hasher) {
            // A token ends with its signature.
            for byte in header.utf8.suffix(4) { hasher.combine(byte) }
            hasher.combine(client)
            hasher.combine(resource)
        }
    }

    private final class Entry: Sendable {
        let key: Key
        let epoch: Int
        let admission: Admission

        init(_ key: Key, _ epoch: Int, _ admission: Admission) {
            (self.key, self.epoch, self.admission) = (key, epoch, admission)
        }
    }

    private static let slotCount = 4096
    private let slots = Mutex([Entry?](repeating: nil, count: slotCount))

    /// - Parameter epoch: `ExternalIdentities.epoch`, read before the token is checked.
    subscript(key: Key, epoch: Int) -> Admission? {
        get {
            let slot = key.hashValue & (Self.slotCount - 1)
            guard let entry = slots.withLock({ $0[slot] }), entry.epoch == epoch, entry.key == key else {
                return nil
            }
            return entry.admission
        }
        set {
            let (slot, entry) = (key.hashValue & (Self.slotCount - 1), newValue.map { Entry(key, epoch, $0) })
            slots.withLock { $0[slot] = entry }
        }
    }
}

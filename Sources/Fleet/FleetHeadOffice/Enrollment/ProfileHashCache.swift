import FleetModel
import NodeTrust
import Synchronization

/// The hash of each site's profile. Any change of the inventory has the profiles of all connected nodes checked, and
/// sealing a receipt for each would take several times as long as the rest of that check.
final class ProfileHashCache: Sendable {
    /// All that a profile depends on.
    struct Version: Equatable, Sendable {
        /// The profile without `additions`.
        let base: SiteProfile
        /// See `InventoryIndex.receiptVersion`.
        let receipt: Int?
        let epoch: UInt64
    }

    /// By the ID of the site.
    private let entries = Mutex<[String: (version: Version, hash: [UInt8])]>([:])

    func hash(of version: Version, computing compute: () -> [UInt8]) -> [UInt8] {
        let site = version.base.site.id
        if let entry = entries.withLock({ $0[site] }), entry.version == version { return entry.hash }
        let hash = compute()
        entries.withLock { $0[site] = (version, hash) }
        return hash
    }
}

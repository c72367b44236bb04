import Deflate
import Support

/// An event that the store reports to observers such as metrics and alarms.
public enum StoreEvent: Sendable, Equatable {
    /// A blob became visible.
    case published(Digest, size: Int64)
    /// A blob and its references were removed for the reason `because`.
    case removed(Digest, size: Int64, because: String)
    /// A read or a scrub found a corrupt blob. `names` are the names that point at it.
    case damaged(Digest, what: String, names: [ReferenceName])
    case evicted(Digest, size: Int64)
    case deduplicated(Digest, size: Int64, stored: Int64)
    case rehydrated(Digest, size: Int64)
    /// A compressed layer stays whole because it cannot be reproduced from its files.
    case irreproducible(Digest, IrreproducibleLayer)
    /// A pack was compacted, which freed `freed` bytes.
    case packRewritten(freed: Int64)
    /// These references were created or updated.
    case named([Reference])
    /// These names were removed, with or without their blobs.
    case unnamed([ReferenceName])
    /// The offer of a parked partial may have appeared or ended.
    case offerChanged(Digest)
    /// Something that an operator should see.
    case alarm(String)
}

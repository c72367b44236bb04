public import Support

/// Identifies a blob or an immutable reference in gossip by 64 bits of a hash keyed with the cluster secret,
/// so that outsiders cannot learn what a site caches. A collision costs one request to a peer that lacks the
/// object.
public struct InventoryID: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let rawValue: UInt64

    public init(rawValue: UInt64) { self.rawValue = rawValue }

    public init(blob digest: Digest, secret: ClusterSecret) {
        rawValue = secret.keyedNumber(Self.domain, [[1, digest.algorithm == .sha256 ? 1 : 2], digest.bytes])
    }

    public init(reference name: ReferenceName, secret: ClusterSecret) {
        rawValue = secret.keyedNumber(Self.domain, [[2], Array(name.text.utf8)])
    }

    /// Identifies an unfinished download of a blob, which is not a copy of it.
    package init(partial digest: Digest, secret: ClusterSecret) {
        rawValue = secret.keyedNumber(Self.domain, [[3, digest.algorithm == .sha256 ? 1 : 2], digest.bytes])
    }

    private static let domain = "edgenode inventory v1"

    public static func < (left: InventoryID, right: InventoryID) -> Bool { left.rawValue < right.rawValue }

    public var description: String { NodeTag(rawValue: rawValue).description }
}

extension InventoryID {
    /// The ID's contribution to the hash of a set. The sum of these values distinguishes sets regardless of
    /// order.
    var share: UInt64 { mixed(rawValue) }
}

/// A bijective 64-bit mixing function (the finalizer of SplitMix64; Steele, Lea, Flood 2014).
func mixed(_ value: UInt64) -> UInt64 {
    var mix = value &+ 0x9e37_79b9_7f4a_7c15
    mix = (mix ^ (mix >> 30)) &* 0xbf58_476d_1ce4_e5b9
    mix = (mix ^ (mix >> 27)) &* 0x94d0_49bb_1331_11eb
    return mix ^ (mix >> 31)
}

import CSodium
import Support

import struct FoundationEssentials.Date

/// Identifies a cluster by a digest of its root's public key, or of its secret if it uses a static member
/// list (Sources/Gossip/wire-formats.md).
public struct ClusterID: Hashable, Sendable, CustomStringConvertible {
    public static let byteCount = 16

    /// Exactly `byteCount` bytes.
    public let bytes: [UInt8]

    /// - Returns: nil unless there are `byteCount` bytes.
    public init?(bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = bytes
    }

    /// Derives the ID of a cluster from its root key.
    public init(root: NodeID) {
        bytes = Blake2b.hash(Array("edgenode cluster v1".utf8) + root.bytes, count: Self.byteCount)
    }

    /// Derives the ID of a cluster with a static member list from its secret.
    public init(staticListWith secret: ClusterSecret) {
        bytes = secret.keyedHash("edgenode cluster static v1", [], count: Self.byteCount)
    }

    package init(from reader: inout WireReader) throws(WireError) {
        bytes = Array(try reader.readBytes(Self.byteCount))
    }

    public var description: String { Hex.encode(bytes) }
}

/// The random identifier of an invitation.
public struct InvitationSerial: Hashable, Comparable, Sendable, CustomStringConvertible {
    public static let byteCount = 16
    public let bytes: [UInt8]

    public init?(bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = bytes
    }

    /// - Returns: nil for anything but 32 lower-case hexadecimal digits.
    public init?(parsing text: String) {
        guard let bytes = Hex.decode(text) else { return nil }
        self.init(bytes: bytes)
    }

    public static func random() -> InvitationSerial { InvitationSerial(trusted: Blake2b.random(byteCount)) }

    /// Derives an ID under which a revocation list can name something other than an invitation.
    package init(hashing input: [UInt8]) { bytes = Blake2b.hash(input, count: Self.byteCount) }

    /// The prefix that marks the serial of a multi-use invitation. One in 2^32 random serials also has it.
    private static let sharedMark = Array("many".utf8)

    /// Returns a serial for an invitation that any number of nodes may use until `date`. The serial encodes
    /// this because it is the only part of the invitation that a node's certificate keeps when its roles
    /// change.
    package static func shared(until date: Date) -> InvitationSerial {
        let seconds = (0..<5).reversed().map { UInt8(truncatingIfNeeded: date.seconds >> ($0 * 8)) }
        return InvitationSerial(
            trusted: sharedMark + seconds + Blake2b.random(byteCount - sharedMark.count - 5))
    }

    /// The deadline of a multi-use invitation, or nil for a single-use one.
    package var sharedUntil: Date? {
        guard bytes.starts(with: Self.sharedMark) else { return nil }
        return Date(seconds: bytes[4..<9].reduce(0) { $0 << 8 | UInt64($1) })
    }

    private init(trusted bytes: [UInt8]) { self.bytes = bytes }

    package init(from reader: inout WireReader) throws(WireError) {
        bytes = Array(try reader.readBytes(Self.byteCount))
    }

    public static func < (left: InvitationSerial, right: InvitationSerial) -> Bool {
        left.bytes.lexicographicallyPrecedes(right.bytes)
    }

    public var description: String { Hex.encode(bytes) }
}

/// Identifies a node in datagrams by a hash of its ID keyed with the cluster secret, so that outsiders cannot
/// identify the sender.
public struct NodeTag: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let rawValue: UInt64

    public init(rawValue: UInt64) { self.rawValue = rawValue }

    public static func < (left: NodeTag, right: NodeTag) -> Bool { left.rawValue < right.rawValue }

    public var description: String { rawValue.zeroPadded(to: 16, radix: 16) }
}

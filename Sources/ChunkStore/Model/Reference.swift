import Support

import struct FoundationEssentials.Date
@_exported import enum Support.Visibility

/// Whether a reference's content was verified against an authoritative source.
public enum Verification: Int, Sendable, CaseIterable {
    /// No authority was available yet. The content is never served to peers and never replaces verified
    /// content.
    case unverified = 0
    /// Verified against the checksum database, or by a name that is itself a digest.
    case verified = 1
    /// Private content, pinned to the first bytes received from this node's own upstream.
    case pinnedAtFirstSight = 2
    /// There is nothing to verify against (lists, latest, tags).
    case notApplicable = 3
}

/// A name that points at a blob, with where and when it was fetched.
public struct Reference: Sendable, Hashable {
    public var name: ReferenceName
    public var digest: Digest
    /// The blob's size in bytes.
    public var size: Int64
    /// When the bytes were fetched.
    public var learned: Date
    /// When the name was last validated against its upstream. Freshness is measured from this time.
    public var checked: Date
    public var origin: Origin
    /// The strong ETag or Last-Modified date from the upstream.
    public var validator: String?
    public var contentType: String?
    public var verified: Verification
    public var access: Visibility
    /// A Go module's `h1:` checksum.
    public var h1: String?

    public init(
        name: ReferenceName, digest: Digest, size: Int64, learned: Date, checked: Date, origin: Origin,
        validator: String? = nil, contentType: String? = nil, verified: Verification = .notApplicable,
        access: Visibility = .private, h1: String? = nil
    ) {
        self.name = name
        self.digest = digest
        self.size = size
        self.learned = learned
        self.checked = checked
        self.origin = origin
        self.validator = validator
        self.contentType = contentType
        self.verified = verified
        self.access = access
        self.h1 = h1
    }
}

extension Reference {
    func pointing(at digest: Digest, size: Int64) -> Reference {
        var reference = self
        reference.digest = digest
        reference.size = size
        return reference
    }
}

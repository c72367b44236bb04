package import ChunkStore
package import Support

package import struct FoundationEssentials.Date

/// The metadata that a peer reports for content that it serves. It is trusted only as far as the bytes verify
/// it, and its visibility can only restrict what the requester may do.
package struct ContentMetadata: Hashable, Sendable {
    /// Nil while a module zip is still being downloaded.
    package var digest: Digest?
    /// The size in bytes, once it is known.
    package var size: Int64?
    /// A Go module's `h1:` checksum.
    package var h1: String?
    package var access: Visibility
    package var verified: Verification
    package var contentType: String?
    package var origin: Origin
    /// When the bytes were fetched from the origin.
    package var learned: Date
    /// When the name was last validated at the origin.
    package var checked: Date

    package init(
        digest: Digest?, size: Int64?, h1: String? = nil, access: Visibility, verified: Verification,
        contentType: String? = nil, origin: Origin, learned: Date, checked: Date
    ) {
        self.digest = digest
        self.size = size
        self.h1 = h1
        self.access = access
        self.verified = verified
        self.contentType = contentType
        self.origin = origin
        self.learned = learned
        self.checked = checked
    }
}

extension ContentMetadata {
    package init(_ reference: Reference) {
        self.init(
            digest: reference.digest, size: reference.size, h1: reference.h1, access: reference.access,
            verified: reference.verified, contentType: reference.contentType, origin: reference.origin,
            learned: reference.learned, checked: reference.checked)
    }
}

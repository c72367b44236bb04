package import Support

/// Identifies a part of an image or module among the nodes of a zone: the first 8 bytes of a hash of its name.
package struct PartKey: Hashable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// - Parameter name: a name in the store.
    package init(name: String) { self.init(prefixOf: Digest(of: Array(name.utf8))) }

    /// A manifest or blob as a part of one repository.
    package init(_ digest: Digest, in repository: String) { self.init(name: "oci/\(repository)@\(digest)") }

    /// A public blob, which serves every public image that lists it.
    package init(publicBlob digest: Digest) { self.init(prefixOf: digest) }

    private init(prefixOf digest: Digest) {
        rawValue = digest.bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}

package import ChunkStore
package import Gossip
package import Support

package import struct FoundationEssentials.Date

/// A node's signed statement of what its own upstream returned for a mutable name (docs/reference/clusters.md).
package struct SignedStatement: Hashable, Sendable {
    static let version: UInt8 = 1
    static let kind: UInt8 = 5

    package let cluster: ClusterID
    package let signer: NodeID
    package let name: ReferenceName
    package let digest: Digest
    package let size: Int64
    /// When the signer's upstream returned this result, in whole seconds.
    package let checked: Date
    package let access: Visibility
    package let contentType: String?
    package let origin: Origin
    package let encoded: [UInt8]

    /// Signs a statement for one of this node's references.
    package init(_ reference: Reference, credentials: ClusterCredentials) {
        cluster = credentials.cluster
        signer = credentials.id
        name = reference.name
        digest = reference.digest
        size = reference.size
        checked = Date(seconds: reference.checked.seconds)
        access = reference.access
        contentType = reference.contentType.map { String($0.prefix(200)) }
        origin = Origin(String(reference.origin.text.prefix(200)))
        var writer = WireWriter(capacity: 300)
        writer.write(Self.version)
        writer.write(Self.kind)
        writer.write(cluster.bytes)
        writer.write(signer.bytes)
        writer.writeText(name.text)
        digest.write(to: &writer)
        writer.write(size)
        writer.write(checked.seconds)
        writer.write(UInt8(access == .public ? 1 : 0))
        writer.writeText(contentType ?? "")
        writer.writeText(origin.text)
        encoded = SignedEnvelope.sign(writer.bytes, with: credentials.key)
    }

    /// Decodes a statement without verifying its signature.
    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == Self.version, try reader.read(UInt8.self) == Self.kind else {
            throw .malformed(
                "the peer's signed answer to a name lookup is not in format version \(Self.version)")
        }
        cluster = try ClusterID(from: &reader)
        signer = try NodeID(from: &reader)
        name = try ReferenceName(from: &reader)
        digest = try Digest(from: &reader)
        size = try reader.read()
        guard (0...PeerExchange.sizeLimit).contains(size) else {
            throw .malformed("invalid size \(size)")
        }
        checked = Date(seconds: try reader.read())
        access = try reader.read(UInt8.self) & 1 != 0 ? .public : .private
        let type = try reader.readText(limit: 1024)
        contentType = type.isEmpty ? nil : type
        origin = Origin(try reader.readText(limit: 1024))
        encoded = try reader.finishEnvelope(from: bytes[...])
        try reader.expectEnd()
    }

    /// Decodes and verifies a member's response about a name. Returns nil unless it is that member's own
    /// statement about that name.
    package init?(_ bytes: [UInt8], by member: NodeID, about name: ReferenceName, in cluster: ClusterID) {
        guard let statement = try? SignedStatement(parsing: bytes), statement.signer == member,
            statement.name == name, statement.cluster == cluster, statement.isSigned
        else { return nil }
        self = statement
    }

    /// The statement as a reference for the store.
    package var reference: Reference {
        Reference(
            name: name, digest: digest, size: size, learned: checked, checked: checked, origin: origin,
            contentType: contentType, verified: .notApplicable, access: access)
    }

    package var isSigned: Bool { SignedEnvelope(encoded).isSigned(by: signer) }
}

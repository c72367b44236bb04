import ChunkStore
import OCI
import Support

import struct FoundationEssentials.Date

/// One name in a hosted repository, with its last change by a client, as nodes without a hosted log know it.
struct ReplicationEntry: Hashable, Sendable {
    enum Kind: Sendable {
        case tag
        /// The link of the repository to a manifest or a blob.
        case link
        case subject
        /// A manifest that lost a conflict: its tag was pushed to two nodes that could not reach each other.
        case displaced
    }

    /// The part of the reference name after the repository.
    let name: String
    let digest: Digest
    let size: Int64
    let type: String
    /// The time of the client's change, in milliseconds since 1970.
    let time: Int64
    var isDeleted = false

    var kind: Kind {
        if name.hasPrefix(":") { return name.contains("@") ? .displaced : .tag }
        return name.dropFirst().contains("@") ? .subject : .link
    }

    /// Whether this is a layer or config, which not every node has to store.
    var isOfBlob: Bool { !isDeleted && kind == .link && type == MediaType.octets }

    /// Returns the winner of two states of a name. The result does not depend on the order in which nodes
    /// learn of them.
    static func winner(_ one: ReplicationEntry, _ other: ReplicationEntry) -> ReplicationEntry {
        // A manifest can be read as a blob too, but a blob cannot be read as a manifest.
        if !one.isDeleted, !other.isDeleted, one.isOfBlob != other.isOfBlob {
            return one.isOfBlob ? other : one
        }
        if one.time != other.time { return one.time > other.time ? one : other }
        if one.isDeleted != other.isDeleted { return one.isDeleted ? one : other }
        return one.digest < other.digest ? other : one
    }
}

extension ReplicationEntry {
    static let deletedPrefix = "oci-gone/"

    init(_ reference: Reference, name: String) {
        self.init(
            name: name, digest: reference.digest, size: reference.size,
            type: reference.contentType ?? MediaType.octets, time: reference.learned.milliseconds)
    }

    static func deleted(_ name: String, at time: Int64) -> ReplicationEntry {
        ReplicationEntry(name: name, digest: nothing, size: 0, type: "", time: time, isDeleted: true)
    }

    private static let nothing = Digest(of: [])
}

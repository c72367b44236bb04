import ChunkStore
import OCI
import PeerExchange
import PullThrough
import Support

/// The names of the documents through which nodes without a hosted log replicate. Only nodes that may read private
/// content get them (Sources/Hosted/replication-format.md).
package struct ReplicationDocuments: NameSharing {
    package static let start = "hosted/"
    package let prefix = Self.start

    package init() {
    }

    package func kind(of name: ReferenceName) -> SharedName { .mutable }

    /// `hosted/oci/site`: the repositories of a registry, each with the digest of its list.
    package static func name(of registry: RegistryHost) -> ReferenceName? {
        try? ReferenceName("\(start)oci/\(registry)")
    }

    /// `hosted/oci/site/team/app`: a node's list of a repository.
    package static func name(of repository: Repository) -> ReferenceName? {
        try? ReferenceName("\(start)oci/\(repository)")
    }

    /// `hosted/go`: the published module versions.
    package static let modules = try? ReferenceName("\(start)go")
}

extension WireReader {
    /// Reads milliseconds since 1970. Implausible values are rejected, because they are converted to dates
    /// and incremented.
    mutating func readTime() throws(WireError) -> Int64 {
        let time: Int64 = try read()
        guard (0...1 << 50).contains(time) else { throw .malformed("invalid time \(time)") }
        return time
    }
}

extension FetchCoordinator {
    /// Publishes a document to peers under a name, and deletes the one that it replaces.
    package func publish(_ bytes: [UInt8], as name: ReferenceName) async throws -> Digest {
        let digest = Digest(of: bytes)
        let previous = try await store.reference(name)?.digest
        if previous == digest { return digest }
        let now = clock.now
        let reference = Reference(
            name: name, digest: digest, size: Int64(bytes.count), learned: now, checked: now,
            origin: .imported, contentType: MediaType.octets, verified: .notApplicable, access: .private)
        try await store.keep(bytes, expecting: digest, references: [reference], sync: true)
        var outdated = RemovalBatch()
        if let previous { outdated.blobs = [previous] }
        _ = try await store.remove(outdated) { _ in true }
        return digest
    }
}

extension PeerClient {
    /// Fetches and verifies a document that a peer announced. Returns nil if the peer does not currently
    /// serve it.
    package func document(
        _ digest: Digest, as name: ReferenceName, limit: Int, of peer: PeerName
    ) async -> [UInt8]? {
        guard let file = await whole(ContentRequest(.blob(digest), under: name), limit: limit, at: peer)
        else {
            return nil
        }
        guard Digest(digest.algorithm, of: file.bytes) == digest else {
            await sentBadData(peer, what: "sent data that does not match the digest of \(name)")
            return nil
        }
        return file.bytes
    }
}

import ChunkStore
import OCI
import PullThrough
import RegistryCore
import Support

/// The lists of cached names for which a node can ask its neighbors (Sources/Gossip/wire-formats.md, "Statements").
/// Nothing is stored under their names.
enum CachedTagNames: String {
    /// The cached tags of a repository.
    case all = "cached"
    /// The public ones among them.
    case `public`

    /// Returns the list that a name stands for, and its repository.
    static func parse(_ name: ReferenceName) -> (CachedTagNames, subject: String)? {
        let parts = name.text.dropFirst(Repository.tagsPrefix.count).split(separator: "@")
        guard parts.count == 2, let view = CachedTagNames(rawValue: String(parts[1])) else { return nil }
        return (view, String(parts[0]))
    }

    /// Returns the entries of the trusted neighbors' lists, which the caller must validate.
    func ofNeighbors(_ subject: String, _ peers: (any PeerClient)?) async -> [String] {
        guard let peers, let name = try? ReferenceName("\(Repository.tagsPrefix)\(subject)@\(rawValue)")
        else { return [] }
        return await peers.contentsOfNeighbors(name, limit: Int(MemoryBudget.smallInputSize))
            .filter { self == .all || $0.metadata.access == .public }
            .flatMap { $0.bytes.split(separator: UInt8(ascii: "\n")) }
            .map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns the entries of this node's list, with their references.
    func entries(_ subject: String, in store: ChunkStore, includesPrivate: Bool = false) async throws -> [(
        text: String, reference: Reference
    )] {
        let start = "\(Repository.prefix)\(subject):"
        return try await store.references(prefix: start)
            .filter { $0.access == .public || self == .all && includesPrivate }
            .map { (String($0.name.text.dropFirst(start.count)), $0) }
    }

    func synthesizer(of subject: String, as name: ReferenceName) -> Synthesis {
        { store, includesPrivate in
            let entries = try await entries(subject, in: store, includesPrivate: includesPrivate)
            guard let first = entries.first?.reference else { return nil }
            let bytes = entries.flatMap { Array($0.text.utf8) + [UInt8(ascii: "\n")] }
            let reference = Reference(
                name: name, digest: Digest(of: bytes), size: Int64(bytes.count), learned: first.learned,
                checked: first.learned, origin: first.origin,
                access: entries.allSatisfy { $0.reference.access == .public } ? .public : .private)
            return (reference, bytes)
        }
    }
}

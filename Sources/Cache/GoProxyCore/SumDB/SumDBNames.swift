import ChunkStore
import PullThrough
import Support

/// The rules for sharing checksum database references with peers.
package struct SumDBNames: NameSharing {
    package let prefix = "sumdb/"

    package init() {
    }

    package func kind(of name: ReferenceName) -> SharedName {
        name.text.contains("/lookup/") || name.text.contains("/tile/") ? .immutable : .own
    }

    /// The name by which a node asks its peers for their newest tree head. Nothing is stored under it.
    static func latest(of database: String) -> ReferenceName? {
        try? ReferenceName("sumdb/\(database)/latest")
    }

    package func synthesizer(of name: ReferenceName) -> Synthesis? {
        guard kind(of: name) == .own, name.text.hasSuffix("/latest"),
            let head = try? ReferenceName(name.text.dropLast("latest".count) + "head")
        else { return nil }
        return { store, includesPrivate in
            guard var reference = try await store.reference(head),
                includesPrivate || reference.access == .public,
                let object = try await store.object(reference.digest)
            else { return nil }
            reference.name = name
            return (reference, try await object.wholeBytes(atMost: StoreFirstSource.headLimit))
        }
    }
}

import ChunkStore
import GoModule
import Support

/// The checksums of modules that no checksum database covers, pinned when first seen from this node's own
/// upstream (docs/go-modules.md). They are stored as small objects, separately from the files, so that a pin
/// survives the eviction of its file.
package struct PinnedSums: Sendable {
    /// The prefix of all pin names. The store should never evict these names.
    package static let prefix = "gosum/"

    package let store: ChunkStore
    package let clock: StoreClock

    package init(store: ChunkStore, clock: StoreClock) {
        self.store = store
        self.clock = clock
    }

    /// Returns whether a file's checksum is pinned.
    package func holds(_ file: ReferenceName) async -> Bool { (try? await sum(of: file)) != nil }

    /// Returns the pinned checksum of a file, or nil if there is none.
    package func sum(of file: ReferenceName) async throws -> String? {
        guard let pin = try await store.reference(try Self.name(of: file)),
            let object = try await store.object(pin.digest)
        else { return nil }
        return String(decoding: try await object.wholeBytes(atMost: 256), as: UTF8.self)
    }

    package func pin(_ sum: ModuleHash, of file: ReferenceName, origin: Origin) async throws {
        let bytes = Array(sum.description.utf8)
        let now = clock.now
        let reference = Reference(
            name: try Self.name(of: file), digest: Digest(of: bytes), size: Int64(bytes.count), learned: now,
            checked: now, origin: origin, verified: .pinnedAtFirstSight, access: .private)
        try await store.keep(bytes, as: reference, sync: true)
    }

    package static func name(of file: ReferenceName) throws -> ReferenceName {
        try ReferenceName(prefix + file.text.dropFirst("go/".count))
    }
}

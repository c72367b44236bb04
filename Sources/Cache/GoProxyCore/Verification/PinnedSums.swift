import ChunkStore
import GoModule
import Support

/// The checksums of modules that no checksum database covers, pinned when first seen from this node's own
/// upstream or from a trusted neighbor (docs/go-modules.md). They are stored as small objects, separately from the
/// files, so that a pin survives the eviction of its file.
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
        try await text(of: try Self.name(of: file))
    }

    package func pin(_ sum: ModuleHash, of file: ReferenceName, origin: Origin) async throws {
        try await keep(sum.description, as: try Self.name(of: file), origin: origin)
    }

    /// Removes the pins of a version, and records their checksums so that neighbors do not bring them back.
    /// - Returns: the removed pins.
    package func forget(_ module: ModuleIdentity) async throws -> [(file: ModuleFile, sum: String)] {
        var pins: [(file: ModuleFile, sum: String)] = []
        for file in try [ModuleFile(module, .mod), ModuleFile(module, .zip)] {
            if let sum = try await sum(of: file.name) { pins.append((file, sum)) }
        }
        guard !pins.isEmpty else { return [] }
        try await keep(
            pins.map(\.sum).joined(separator: "\n"), as: try Self.forgottenName(of: module), origin: .imported
        )
        for pin in pins { _ = try await store.removeReference(try Self.name(of: pin.file.name)) }
        return pins
    }

    /// Returns the checksums that `forget` last removed from a version.
    package func forgottenSums(of module: ModuleIdentity) async -> [String] {
        (try? await text(of: Self.forgottenName(of: module)))?.split(separator: "\n").map(String.init) ?? []
    }

    private static func forgottenName(of module: ModuleIdentity) throws -> ReferenceName {
        try ReferenceName(name(of: ModuleFile(module, .zip).name).text + ".forgotten")
    }

    private func text(of name: ReferenceName) async throws -> String? {
        guard let reference = try await store.reference(name),
            let object = try await store.object(reference.digest)
        else { return nil }
        return String(decoding: try await object.wholeBytes(atMost: 256), as: UTF8.self)
    }

    private func keep(_ text: String, as name: ReferenceName, origin: Origin) async throws {
        let bytes = Array(text.utf8)
        let now = clock.now
        let reference = Reference(
            name: name, digest: Digest(of: bytes), size: Int64(bytes.count), learned: now,
            checked: now, origin: origin, verified: .pinnedAtFirstSight, access: .private)
        try await store.keep(bytes, as: reference, sync: true)
    }

    package static func name(of file: ReferenceName) throws -> ReferenceName {
        try ReferenceName(prefix + file.text.dropFirst("go/".count))
    }
}

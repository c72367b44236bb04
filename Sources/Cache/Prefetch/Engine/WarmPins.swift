import GoModule
import Holds
import OCI
import Synchronization

/// Pins warmed content before most of its bytes arrive, so that a full store evicts something else.
package final class WarmPins: Sendable {
    private let store: any PinStore
    private let owner: HoldOwner
    private let pinned = Mutex(Set<String>())
    /// The pin patterns of the named images.
    private let images: [ImageReference: String]
    /// The pins that existed before this run, which a failure never removes.
    private let earlier: Set<String>

    package init(_ store: any PinStore, images: [ImageReference: String], for owner: HoldOwner) async throws {
        self.store = store
        self.images = images
        self.owner = owner
        earlier = Set(try await store.pins())
    }

    /// Pins a module before its zip is requested.
    func keep(_ module: ModuleIdentity) async throws { try await pin(pattern(module)) }

    /// Removes a module's new pin after its zip could not be fetched.
    func release(_ module: ModuleIdentity) async throws {
        let pattern = pattern(module)
        if !earlier.contains(pattern) { _ = try await store.unpin(pattern) }
    }

    /// Pins the `go.mod` files that were fetched only for the module graph, since a build needs them too.
    func keepGraph(among files: [PrefetchPlan.File], besides modules: Set<ModuleIdentity>) async throws {
        let covered = Set(modules.map { "go/\($0).mod" })
        for name in files.map(\.content) where name.hasSuffix(".mod") && !covered.contains(name) {
            try await pin(name)
        }
    }

    /// Returns whether the image was pinned before this run.
    func wasPinned(_ image: ImageReference) -> Bool { images[image].map(earlier.contains) ?? false }

    /// Pins an image. Call it only after the manifest is fetched, because a pinned tag is never updated.
    /// - Returns: whether the pin is new.
    func keep(_ image: ImageReference) async throws -> Bool {
        guard let pattern = images[image] else { return false }
        try await pin(pattern)
        return !earlier.contains(pattern)
    }

    /// Removes a new pin.
    func release(_ image: ImageReference) async throws {
        if let pattern = images[image] { _ = try await store.unpin(pattern) }
    }

    /// Records the owner of this run's pins in one write. If that fails, they are shown as an operator's.
    func finish() async {
        let patterns = pinned.withLock { $0 }
        // A list owns earlier pins too, because each of its runs restores them.
        try? await store.attribute(
            owner == .warmCommand ? patterns.subtracting(earlier) : patterns, to: owner)
    }

    private func pin(_ pattern: String) async throws {
        try await store.pin(pattern)
        pinned.withLock { _ = $0.insert(pattern) }
    }

    private func pattern(_ module: ModuleIdentity) -> String { "go/\(module).*" }
}

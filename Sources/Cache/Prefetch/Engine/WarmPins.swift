import GoModule
import OCI

/// Pins warmed content before most of its bytes arrive, so that a full store evicts something else.
package struct WarmPins: Sendable {
    private let store: any PinStore
    /// The pin patterns of the named images.
    private let images: [ImageReference: String]
    /// The pins that existed before this run, which a failure never removes.
    private let earlier: Set<String>

    package init(_ store: any PinStore, images: [ImageReference: String]) async throws {
        (self.store, self.images) = (store, images)
        earlier = Set(try await store.pins())
    }

    /// Pins a module before its zip is requested.
    func keep(_ module: ModuleIdentity) async throws { try await store.pin(pattern(module)) }

    /// Removes a module's new pin after its zip could not be fetched.
    func release(_ module: ModuleIdentity) async throws {
        let pattern = pattern(module)
        if !earlier.contains(pattern) { _ = try await store.unpin(pattern) }
    }

    /// Pins the `go.mod` files that were fetched only for the module graph, since a build needs them too.
    func keepGraph(among files: [PrefetchPlan.File], besides modules: Set<ModuleIdentity>) async throws {
        let pinned = Set(modules.map { "go/\($0).mod" })
        for name in files.map(\.content) where name.hasSuffix(".mod") && !pinned.contains(name) {
            try await store.pin(name)
        }
    }

    /// Returns whether the image was pinned before this run.
    func wasPinned(_ image: ImageReference) -> Bool { images[image].map(earlier.contains) ?? false }

    /// Pins an image. Call it only after the manifest is fetched, because a pinned tag is never updated.
    /// - Returns: whether the pin is new.
    func keep(_ image: ImageReference) async throws -> Bool {
        guard let pattern = images[image] else { return false }
        try await store.pin(pattern)
        return !earlier.contains(pattern)
    }

    /// Removes a new pin.
    func release(_ image: ImageReference) async throws {
        if let pattern = images[image] { _ = try await store.unpin(pattern) }
    }

    private func pattern(_ module: ModuleIdentity) -> String { "go/\(module).*" }
}

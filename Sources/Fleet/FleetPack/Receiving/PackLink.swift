import GoModule
import Prefetch
import Upstream

/// The parent from which a site gets packs.
package struct PackLink: Sendable {
    let parent: Upstream
    let pool: UpstreamPool
    let preloads: PreloadRegistry
    /// Returns the first upstream that the site asks for a module.
    let moduleSource: @Sendable (ModulePath) -> Upstream?

    package init(
        parent: Upstream, pool: UpstreamPool, preloads: PreloadRegistry,
        moduleSource: @escaping @Sendable (ModulePath) -> Upstream?
    ) {
        self.parent = parent
        self.pool = pool
        self.preloads = preloads
        self.moduleSource = moduleSource
    }
}

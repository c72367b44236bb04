import GoModule
import Upstream

/// The parent from which a site gets packs.
package struct PackLink: Sendable {
    let parent: Upstream
    let pool: UpstreamPool
    /// Returns the first upstream that the site asks for a module.
    let moduleSource: @Sendable (ModulePath) -> Upstream?

    /// - Parameter pool: the one through which the site pulls.
    package init(
        parent: Upstream, pool: UpstreamPool, moduleSource: @escaping @Sendable (ModulePath) -> Upstream?
    ) {
        self.parent = parent
        self.pool = pool
        self.moduleSource = moduleSource
    }
}

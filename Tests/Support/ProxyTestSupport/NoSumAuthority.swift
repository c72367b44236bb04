import GoModule
import GoProxyCore

/// The authority of a node without any checksum database.
struct NoSumAuthority: SumAuthority {
    func covers(_ module: ModulePath) -> Bool { false }
    func lookup(_ module: ModuleIdentity) async -> SumLookup {
        .notFound("no checksum database is configured")
    }
}

import GoModule

/// The result of looking up a module version in a checksum database.
public enum SumLookup: Sendable, Equatable {
    /// The go.sum lines of the module's record, verified to be in the database's tree.
    case sums([GoSumLine])
    /// The database has no record of the module.
    case notFound(String)
    case unreachable(String)
    /// The database's response contradicts its own signature or tree.
    case invalid(String)
}

/// The source of trusted module checksums: the configured checksum databases.
public protocol SumAuthority: Sendable {
    /// Returns whether a configured database covers the module.
    func covers(_ module: ModulePath) -> Bool
    /// Returns whether the module's database records only public modules.
    func recordsOnlyPublic(_ module: ModulePath) -> Bool
    /// Queries the module's database. The query has its own timeouts, and concurrent callers share it.
    func lookup(_ module: ModuleIdentity) async -> SumLookup
    /// Returns whether one database covers both modules.
    func sharesDatabase(_ first: ModulePath, _ second: ModulePath) -> Bool
}

extension SumAuthority {
    public func recordsOnlyPublic(_ module: ModulePath) -> Bool { false }
    public func sharesDatabase(_ first: ModulePath, _ second: ModulePath) -> Bool { false }
}

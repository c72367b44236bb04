import Support

/// The unit of locking and of replication settings.
package enum HostedGroup: Hashable, Sendable, CustomStringConvertible {
    /// A repository with its registry, such as `site/team/app`.
    case repository(String)
    /// A module version, such as `corp.example/lib@v1.2.0`.
    case module(String)

    /// The registry of a repository; nil for a module.
    package var registry: Substring? {
        guard case .repository(let name) = self else { return nil }
        return name.prefix { $0 != "/" }
    }

    package var description: String {
        switch self {
        case .repository(let name), .module(let name): name
        }
    }
}

/// Something that a client can create or delete in a hosted registry or among hosted modules, or a protection.
/// Repository names include the registry.
package enum HostedKey: Hashable, Sendable, CustomStringConvertible {
    case tag(repository: String, String)
    case manifest(repository: String, Digest)
    /// Only blobs that a client has deleted have a record. All others belong to the manifests that list them.
    case blob(repository: String, Digest)
    case module(String)
    indirect case protection(HostedProtection)

    package var group: HostedGroup {
        switch self {
        case .tag(let repository, _), .manifest(let repository, _), .blob(let repository, _):
            .repository(repository)
        case .module(let version): .module(version)
        case .protection(let protection): protection.scope
        }
    }

    /// The name as users write it.
    package var description: String {
        switch self {
        case .tag(let repository, let tag): "\(repository):\(tag)"
        case .manifest(let repository, let digest), .blob(let repository, let digest):
            "\(repository)@\(digest)"
        case .module(let version): version
        case .protection(let protection): protection.description
        }
    }
}

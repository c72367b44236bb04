import Access
import ChunkStore
import GoModule
import Holds
import OCI
import Support

/// The cached content that an operator refers to by name.
package enum ContentTarget: Hashable, Sendable {
    /// An image with all of its tags.
    case repository(Repository)
    case manifest(Repository, ManifestReference)
    /// A module with all of its versions.
    case module(ModulePath)
    case version(ModuleIdentity)

    /// The name as `edgenode ls` shows it.
    package var text: String {
        switch self {
        case .repository(let repository): "\(repository)"
        case .manifest(let repository, let reference): Self.text(repository.referenceName(of: reference).text)
        case .module(let path): path.text
        case .version(let module): "\(module.path.text)@\(module.version)"
        }
    }

    package var resource: AccessResource {
        switch self {
        case .repository(let repository), .manifest(let repository, _): .repository(repository)
        case .module(let path): .module(path)
        case .version(let module): .module(module.path)
        }
    }

    /// Converts a reference name in the store to its display form.
    package static func text(_ stored: String) -> String {
        for prefix in [Repository.prefix, "go/"] where stored.hasPrefix(prefix) {
            return String(stored.dropFirst(prefix.count))
        }
        return stored
    }
}

/// The result of a removal: the content that was removed and the content that was kept.
package struct RemovalReport: Codable, Sendable, Equatable {
    /// Bytes that were kept because other cached content needs them.
    package struct Shared: Codable, Sendable, Equatable {
        package var name: String
        package var bytes: Int64
    }

    /// The removed names, as `edgenode ls` showed them.
    package var removed: [String] = []
    package var freedBytes: Int64 = 0
    package var shared: [Shared] = []
    /// The pinned names and their pins. If there are any, nothing is removed.
    package var pinned: [String] = []
    package var pins: [String] = []
    /// The owners of the pins. Nil from release 0.4.0 and earlier.
    package var holds: [Hold]?
    /// The rollouts and `[keep]` sections that have made the pins of hosted content.
    package var usedBy: [String]?
    /// The peers that also have the content, from which clients can still get it.
    package var holders: [String] = []
    /// The removed names that were hosted, and are therefore deleted on all nodes.
    package var permanent: [String]?
    /// The queued pushes that will not reach their registry.
    package var cancelledPushes: [String]?
    /// True if the removal must be confirmed.
    package var needsConfirmation: Bool?
    /// True if `freedBytes` stay on disk until they are purged.
    package var awaitsCollection: Bool?

    private enum CodingKeys: String, CodingKey {
        case removed, shared, pinned, pins, holds, holders, permanent
        case cancelledPushes = "cancelled_pushes"
        case needsConfirmation = "needs_confirmation"
        case awaitsCollection = "awaits_gc"
        case usedBy = "used_by"
        case freedBytes = "freed_bytes"
    }

    package init() {}
}

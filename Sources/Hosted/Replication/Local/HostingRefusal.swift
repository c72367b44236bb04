import Holds
import HostedLog
import OCI
import Support

/// The reason why a change to hosted content is refused. Nothing has changed.
package enum HostingRefusal: Error, Equatable, CustomStringConvertible {
    case missingBlob(Digest, repository: String)
    case deletedPlatform(Digest, repository: String)
    /// An immutable tag would be moved or deleted.
    case immutable(HostedKey, target: Digest)
    /// A manifest or blob that an immutable tag needs would be changed or deleted.
    case protected(Digest, by: HostedKey)
    /// A tag is immutable on other nodes, but not in this node's configuration.
    case immutableElsewhere(HostedKey, nodes: [String])
    /// A pinned name, or something that it needs, would be deleted.
    case pinned(HostedKey, holds: [Hold])
    /// A deletion cannot be undone, because the content is gone.
    case purged
    case unconfigured(HostedGroup)
    case notFound(HostedKey)
    case quota(registry: RegistryHost, used: Int64, limit: Int64)
    case tooManyParts(limit: Int)

    package var description: String {
        switch self {
        case .missingBlob(let digest, let repository):
            "\(repository) has no blob \(digest), which the manifest references; push the blob first"
        case .deletedPlatform(let digest, let repository):
            "the index lists \(repository)@\(digest), which was deleted together with another index; "
                + "push that manifest first, or delete it by digest to push the index without it"
        case .immutable(let key, let target):
            "\(key) stays at \(target): the tag matches `immutable_tags` of \(key.group.registry ?? "")"
        case .protected(let digest, let key):
            "\(digest) belongs to \(key), which matches `immutable_tags` of \(key.group.registry ?? ""); "
                + "remove that pattern to change or delete it"
        case .immutableElsewhere(let key, let nodes):
            "\(key) matches `immutable_tags` on \(nodes.joined(separator: ", ")); remove that pattern there, "
                + "or run `edgenode retention --forget NODE` if the node is gone for good"
        case .pinned(let key, let holds): "\(key) is \(Holder.explain(holds, separator: ". "))"
        case .purged:
            "no reachable node has its content any more; push it again, or run `edgenode restore` with a backup"
        case .unconfigured(let group):
            "add a [[\(group.registry == nil ? "go" : "registry").hosted]] table for it to the configuration"
        case .notFound(let key): "\(key) does not exist"
        case .quota(let registry, let used, let limit):
            "quota exceeded: \(registry) uses \(used) of \(limit) bytes, and this upload does not fit; "
                + "delete images, or raise `quota` of that [[registry.hosted]]"
        case .tooManyParts(let limit):
            "the manifest lists more than \(limit) layers and platforms, which is the limit in a replicated registry"
        }
    }
}

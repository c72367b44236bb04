import Access
import HTTPFront
import OCI
import Support

/// The configuration of a registry that accepts pushes and whose images exist only in this store
/// (docs/hosting/hosting.md).
public struct HostedRegistry: Sendable, Equatable {
    /// The registry name in image references.
    public var host: RegistryHost
    /// The clients that may push. Clients that may push or delete may also pull.
    public var push: [AccessRule.Audience] = [.users]
    /// The clients that may delete tags, manifests and blobs; nil means those that may push.
    public var delete: [AccessRule.Audience]?
    /// Further clients that may pull. For all others, the access rules decide.
    public var pull: [AccessRule.Audience] = []
    /// The maximum total size of the images in bytes, counting each layer once; 0 means that only the disk
    /// limits it.
    public var quota: Int64 = 0
    /// The number of cluster nodes that store each layer, including this one.
    public var replicas = 1
    /// Whether a push is refused if fewer than `replicas` nodes can store it.
    public var requiresReplicas = false
    /// Patterns of tags that cannot be moved after their first push.
    package var immutableTags: [TextPattern] = []
    package var retention = RetentionPolicy()

    /// Whether this is a mirrored registry, to which pushes are forwarded.
    package internal(set) var isExternal = false
    /// Whether clients may push with their own credentials for the upstream registry.
    package internal(set) var passesCredentials = false

    public init(host: RegistryHost) { self.host = host }

    var deleters: [AccessRule.Audience] { delete ?? push }
    /// Whether pushing or deleting requires authentication.
    package var wantsLogins: Bool { !push.contains(.anyone) || !deleters.contains(.anyone) }

    package var accessList: AccessList {
        AccessList(
            scope: isExternal ? .pushThrough(host) : .hostedRegistry(host), readers: push + deleters + pull,
            pushers: push, deleters: deleters)
    }

    package func isImmutable(_ tag: Tag) -> Bool {
        immutableTags.contains { $0.matches(tag.text) } && !tag.listsAttachments
    }
}

extension Tag {
    /// Whether clients move this tag to attach another signature, attestation or SBOM to an image. These are
    /// cosign's `sha256-<hex>.sig`, `.att` and `.sbom`, and the fallback tag `sha256-<hex>` (OCI distribution
    /// specification 1.1, "Referrers Tag Schema"), which truncates a sha512 digest to 64 digits.
    fileprivate var listsAttachments: Bool {
        guard text.hasPrefix("sha256-") || text.hasPrefix("sha512-") else { return false }
        let rest = text.utf8.dropFirst("sha256-".utf8.count)
        return rest.prefix { ASCII.hexValue($0) != nil && !ASCII.isUpper($0) }.count == 64
            && ["", ".sig", ".att", ".sbom"].contains { rest.dropFirst(64).elementsEqual($0.utf8) }
    }
}

extension RegistryUpstream {
    /// Creates the entry for a hosted registry, which has no upstream endpoints and whose tags never go
    /// stale.
    public init(hosting registry: HostedRegistry) {
        self.init(host: registry.host, endpoints: [])
        hosted = registry
        passesCredentials = false
        freshFor = .seconds(Int64.max / 2)
    }
}

extension RegistryUpstream {
    /// The configuration for pushes to this registry, whether hosted or forwarded; nil if it accepts no
    /// pushes.
    package var pushRegistry: HostedRegistry? {
        if let hosted { return hosted }
        guard let push else { return nil }
        var registry = HostedRegistry(host: host)
        (registry.push, registry.delete, registry.isExternal) = (push, [], true)
        registry.passesCredentials = passesCredentials
        return registry
    }

    /// Whether the node can get more from this registry than an anonymous client.
    package var hasCredentials: Bool { credential != nil || wantsCertificate || !parents.isEmpty }

    /// The access list for pushes through this node, or nil if they are not allowed.
    package var pushList: AccessList? { push == nil ? nil : pushRegistry?.accessList }
}

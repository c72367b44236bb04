import ChunkStore
import OCI
import Support

extension Reference {
    /// Whether this has the form that every release gives to the names of a hosted registry. Other references under
    /// the registry's name were cached, or set by a rollout, before this node hosted it.
    package func isPushed(to registry: RegistryHost) -> Bool {
        verified == .verified && access == .private && origin == .upstream(registry.text)
    }

    /// How long the node that hosts a name remembers its deletion. The nodes that cache the name rely on this.
    package static let tombstoneLifetime = Duration.seconds(90 * 86400)
}

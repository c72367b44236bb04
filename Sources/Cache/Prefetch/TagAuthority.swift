import ChunkStore
import Support
import Synchronization

/// Decides the digests of some tags in place of their registry, as a rollout does. Tags have their names in the store.
package protocol TagAuthority: Sendable, AnyObject {
    /// Whether a cached digest may be served for the tag without waiting for `ruling`.
    func permits(_ digest: Digest, for tag: ReferenceName) -> Bool
    /// Returns nil if the registry decides the tag.
    func ruling(on tag: ReferenceName) async -> TagRuling?
    /// Decides a provisional ruling that the tag's source has not confirmed. Returns nil if the source's answer stands.
    func review(_ tag: ReferenceName) async -> Digest?
}

package struct TagRuling: Sendable {
    package let digest: Digest
    /// Whether the tag's source has to be asked, because it may know of a later decision, or deny the tag.
    package let isProvisional: Bool

    package init(_ digest: Digest, isProvisional: Bool) {
        self.digest = digest
        self.isProvisional = isProvisional
    }
}

/// Connects the registry with an authority that is created after it, and that fetches through it.
package final class TagAuthoritySlot: Sendable {
    private struct Link { weak var authority: (any TagAuthority)? }

    private let link = Mutex(Link())

    package init() {}

    package var authority: (any TagAuthority)? { link.withLock { $0.authority } }

    package func connect(_ authority: any TagAuthority) { link.withLock { $0.authority = authority } }
}

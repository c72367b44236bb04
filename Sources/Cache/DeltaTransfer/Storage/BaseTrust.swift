/// Decides which content may supply the chunks of a layer or zip (docs/reference/bandwidth.md, "Private content and trust"). The sender learns
/// which of the chunks the receiver has, and chooses which of them appear in the unverified output.
struct BaseTrust: Sendable {
    let target: LayerName
    /// Whether the target is private.
    let includesPrivate: Bool
    /// Whether the sender is the source of the target's registry, as opposed to a peer.
    var isFromUpstream = false

    func allows(_ base: LayerName, isPublic: Bool) -> Bool {
        guard base.digest != target.digest else { return false }
        guard !isPublic else { return true }
        guard includesPrivate else { return false }
        if let zip = target.zip { return base.zip?.module.path == zip.module.path }
        return isFromUpstream
            ? base.repository?.registry == target.repository?.registry : base.repository == target.repository
    }
}

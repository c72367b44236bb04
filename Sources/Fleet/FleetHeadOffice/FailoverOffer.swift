import FleetProblems
import Problems

/// The settings that decide whether sites can use one head office node in place of another.
struct FailoverOffer: Codable, Sendable {
    /// Nil if the node has no TLS certificate.
    var url: String?
    var isLoopback = false
    /// The hosted registries and modules, and the registries' DNS names.
    var hosted: [String] = []
    /// Whether all hosted content is replicated or in a bucket.
    var isReplicated = true
    /// True if `access.site_scope` is `rollouts`, and otherwise nil.
    var limitsSites: Bool?
    /// A difference is reported, but does not prevent failover. Nil from release 0.4.0.
    var settings: SharedSettings?

    /// Returns why the sites of the node with the offer `own` cannot use the node `name`, whose offer this is.
    func obstacle(for own: FailoverOffer, name: String) -> Problem? {
        let isReachable = url != nil && (!isLoopback || own.isLoopback)
        guard isReachable else { return Problem(.failoverWithoutAddress, subject: name) }
        if hosted != own.hosted { return Problem(.failoverTablesDiffer, subject: name) }
        if own.limitsSites == true, limitsSites != true {
            return Problem(.failoverScopeDiffers, subject: name)
        }
        return isReplicated && own.isReplicated ? nil : Problem(.failoverWithoutReplicas, subject: name)
    }
}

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

    /// Returns why the sites of the node with the offer `own` cannot use this one, or nil.
    func obstacle(for own: FailoverOffer) -> String? {
        if url == nil || isLoopback && !own.isLoopback {
            return
                "it has no HTTPS address that sites can reach; check its node.listen, and see edgenode tls grants"
        }
        if hosted != own.hosted {
            return "give both nodes the same registry.hosts, [[registry.hosted]] and [[go.hosted]]"
        }
        if own.limitsSites == true, limitsSites != true {
            return "it lets sites pull all hosted content; set access.site_scope = \"rollouts\" there too"
        }
        return isReplicated && own.isReplicated ? nil : "set replicas = 2 in the hosted tables of both nodes"
    }
}

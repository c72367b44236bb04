import NodeConfig
import Problems

extension NodeConfiguration {
    /// The names by which the head office knows this node, for the remedies of its problems. Nil unless it is enrolled.
    var siteNode: Problem.SiteNode? {
        guard let enrollment else { return nil }
        let site = enrollment.profile.site
        let record = site.nodes.first { $0.key == enrollment.key }
        return Problem.SiteNode(site: site.name, node: record?.name ?? enrollment.key)
    }
}

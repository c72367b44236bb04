import FleetHeadOffice
import FleetModel
import NodeRuntime

/// Tells the operator what the sites' CAs and certificates need (docs/fleet/sites.md).
extension SiteText {
    static func authorityNotes(_ listing: SiteListing) -> [String] {
        let shared = listing.sites.filter { $0.ca == .shared }.map(\.name)
        let uncertified = listing.sites.flatMap { site in
            (site.uncertifiedNodes ?? []).map { "\($0) (\(site.name))" }
        }
        var lines: [String] = []
        if !shared.isEmpty {
            lines += [
                "", "A stolen node would have the key of its site's CA at: \(abridged(shared, to: 10))",
                "Upgrade the site's nodes, run `edgenode site set SITE --ca head-office`, and run the clients' command again.",
            ]
        }
        if !uncertified.isEmpty {
            lines += [
                "", "These nodes have no certificate for their address yet: \(abridged(uncertified, to: 10))",
                "A node gets one after its next report, unless it runs release 0.4.0 or has moved to another network.",
                "In that case, upgrade it, or run `edgenode site set SITE --certificate-name ADDRESS`.",
            ]
        }
        return lines
    }

    static func authorityChange(_ change: SiteChange, _ reply: SiteListing) -> [String] {
        guard let kind = change.ca, let site = reply.sites.first else { return [] }
        guard site.ca == kind else {
            return ["", "--ca has no effect, because the head office needs an upgrade."]
        }
        return site.nodes.isEmpty
            ? []
            : [
                "",
                "The nodes switch to this CA after their next report. Clients that trust the other one then cannot",
                "connect until they run the command that `edgenode tls show` prints on a node.",
            ]
    }
}

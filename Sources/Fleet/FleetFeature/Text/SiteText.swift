import FleetHeadOffice
import FleetModel
import FleetPages  // keep
import NodeCommands
import NodeRuntime
import StatusUI
import Support

/// Formats the site list for a terminal.
enum SiteText {
    static func list(_ listing: SiteListing) -> [String] {
        let none = ["there are no sites; add one with edgenode site add NAME"]
        let sites = listing.sites.isEmpty ? none : table(listing.sites)
        return sites + table(listing.tokens) + authorityNotes(listing) + returnedNodes(listing)
    }

    static func details(_ listing: SiteListing) -> [String] {
        let sites: [String] = listing.sites.flatMap { site -> [String] in
            let networks: String = (site.networks ?? []).joined(separator: ", ")
            let rows: [(name: String, value: String?)] = [
                ("site", site.name), ("state", site.state.rawValue), ("created", isoTime(site.created)),
                ("labels", site.labels.joined(separator: ", ")),
                ("scope", scope(of: site)),
                ("time zone", site.timeZone ?? "that of each machine"),
                ("certificate names", site.certificateNames.joined(separator: ", ")),
                ("CA", site.ca?.rawValue), ("networks", networks),
                ("parent", site.parent), ("clients' pin", site.pin),
            ]
            let cells: [[String]] = rows.map { [$0.name, $0.value ?? ""] }
            var lines: [String] = TextTable.lines(cells.filter { !$0[1].isEmpty })
            lines += table(site.nodes)
            lines += Table.machines(MachineList(site.machines ?? []), in: .text).paragraph
            return lines + SettingsText.details(site.settings)
        }
        return sites + table(listing.tokens) + authorityNotes(listing) + returnedNodes(listing)
    }

    /// Lists all problems and alarms of a site.
    static func problems(of site: FleetStatus.Site) -> [String] {
        let problems = site.problems.map { "  " + TerminalText.line($0.line) }
        return problems.isEmpty ? [] : ["", "Problems:"] + problems + [[site].alarmHint].compactMap(\.self)
    }

    static func outcome(of change: SiteChange, _ reply: SiteListing) -> [String] {
        effects(of: change, reply) + (reply.changed == false ? ["nothing changed"] : [])
    }

    private static func effects(of change: SiteChange, _ reply: SiteListing) -> [String] {
        let changed = reply.changed != false
        switch change.action {
        case .add:
            let verb = reply.existed != true ? "added" : changed ? "changed" : "found"
            let hint = reply.token == nil ? ["for a token, run: sudo edgenode site token \(change.name)"] : []
            return ["\(verb) site \(change.name)"] + reply.sites.map { "scope: \(scope(of: $0))" }
                + joining(reply, change) + hint
        case .imaging where reply.existed == true:
            return ["\(changed ? "changed" : "found") the imaging token for \(change.name)"]
                + table(reply.tokens)
        case .imaging, .token: return joining(reply, change)
        case .set where !changed: return details(reply)
        case .set: return ["changed site \(change.name)"] + details(reply) + authorityChange(change, reply)
        case .clientToken: return joiningClients(reply)
        case .secureClients:
            guard let sites = reply.securedSites, !sites.isEmpty else { return [] }
            return [
                "secured \(abridged(sites, to: 20))",
                "Each node refuses the client credentials of release 0.6.0 as soon as it has heard from the head office.",
            ]
        case .revokeSigner:
            let signer = change.node ?? "the nodes of \(change.name)"
            return changed
                ? ["ended the client logins signed by \(signer); those machines must join again"] : []
        case .remove where !changed, .removeClient where !changed:
            return ["\(change.node ?? change.name) is not in the site list"]
        case .remove where reply.removedClientNodes != nil, .removeClient:
            return (reply.removedClientNodes ?? []).map { "removed client node \($0.name) (\($0.key))" }
                + ["Each node of \(change.name) refuses it as soon as it has heard from the head office."]
        case .replace:
            return revocations(reply) + joining(reply, change) + [
                "Clients need no change if the new machine has the old one's address. Those with the relay, which is",
                "the default under systemd, also find it by themselves in the same /24 network or by the same host name.",
                "Only the remaining clients need the command that join prints.",
            ]
        case .remove: return (change.node == nil ? ["removed site \(change.name)"] : []) + revocations(reply)
        case .adopt:
            return ["adopted \(pluralize(reply.sites.count, "site"))"] + table(reply.sites.flatMap(\.nodes))
        case .revoke:
            if let site = reply.clientTokenSite { return clientTokenRevocation(change, site: site) }
            if let key = reply.joinedHeadOfficeNode {
                return [
                    "revoked token \(change.name); a machine has joined the head office with it, and keeps its keys",
                    "If it is not yours, run: sudo edgenode cluster revoke \(key)",
                    "Then replace the keys of the CA and the cluster (docs/fleet/sites.md).",
                ]
            }
            guard let nodes = reply.joinedNodes, !nodes.isEmpty else {
                return ["revoked token \(change.name); no current node joined with it"]
            }
            return ["revoked token \(change.name); these nodes joined with it and stay enrolled:"]
                + table(nodes) + [
                    "", "If one is not yours, it has its site's secret: remove that site and add it again.",
                ]
        }
    }

    private static func returnedNodes(_ listing: SiteListing) -> [String] {
        let nodes = listing.sites.flatMap(\.nodes).filter { $0.returned == true }
        guard !nodes.isEmpty else { return [] }
        return [
            "", "These nodes returned with a receipt after a restore. Remove any that was removed before:",
        ]
            + table(nodes)
    }

    private static func scope(of site: SiteListing.Site) -> String {
        let text = ([site.scope?.rawValue ?? "all"] + (site.allow ?? [])).joined(separator: " + ")
        // A node that is configured by hand does not log in as its site.
        return site.state == .adopted && text != "all" ? "\(text) (not for adopted nodes)" : text
    }

    private static func joining(_ reply: SiteListing, _ change: SiteChange) -> [String] {
        guard let text = reply.token else { return [] }
        // Shells have `echo` built in, so the token is in no process's arguments, and not in sudo's log.
        let command = "  echo \(text) | sudo edgenode join -"
        guard let token = reply.tokens.first else {
            return [
                "The single-use token has been used. Only the node that joined with it can repeat:", command,
            ]
        }
        let shown = change.tokenSecret == nil ? ", is shown only once" : ""
        let place =
            token.imaging
            ? "On a machine whose host name matches \(token.site)"
            : token.singleUse ? "On one node of \(token.site)" : "On each new node of \(token.site)"
        let hint =
            "Name the site with --site instead, or put the token in an image with cluster.join_token_file."
        return [
            "\(place), run:", command,
            "The token (ID \(token.id)) is secret\(shown) and expires at \(isoTime(token.expires)).",
        ] + (token.imaging ? [hint] : [])
    }

    private static func joiningClients(_ reply: SiteListing) -> [String] {
        guard let text = reply.token, let token = reply.tokens.first else { return [] }
        return [
            "On each till, runner or laptop of \(token.site), install edgenode and run:",
            "  echo \(text) | sudo edgenode join -",
            "The client token (ID \(token.id)) is secret, is shown only once and expires at \(isoTime(token.expires)).",
        ]
    }

    private static func clientTokenRevocation(_ change: SiteChange, site: String) -> [String] {
        guard change.withNodes != true else {
            return [
                "revoked client token \(change.name) of \(site), and removed the client nodes that joined with it"
            ]
        }
        return [
            "revoked client token \(change.name) of \(site); the client nodes that joined with it stay",
            "If the token has leaked, remove them too: sudo edgenode site revoke \(change.name) --with-nodes",
        ]
    }

    private static func revocations(_ reply: SiteListing) -> [String] {
        let nodes = reply.revokedNodes ?? []
        var lines = nodes.map { "revoked node \($0.name)" } + ["revoked the site's earlier tokens"]
        for id in reply.validImagingTokens ?? [] {
            lines.append(
                "The site's imaging token is still valid, so its machines can join under another name.")
            lines.append("To prevent that, run: sudo edgenode site revoke \(id)")
        }
        if reply.wasAdopted == true {
            lines.append("The site was configured by hand, and any access that you gave it remains.")
            lines.append("Remove its user or token (its upstream.parent_user) from this node's credentials.")
            lines += nodes.map { "If \($0.name) is a cluster member, run: edgenode cluster revoke \($0.key)" }
        }
        return lines
    }

    private static func table(_ sites: [SiteListing.Site]) -> [String] {
        Table(
            sites, in: .text,
            [
                .plain("site") { $0.name },
                .plain("state") { $0.state.rawValue },
                .plain("nodes") { "\($0.nodes.count)" },
                .plain("time zone") { $0.timeZone ?? "-" },
                .plain("labels") { $0.labels.joined(separator: ",") },
                .plain("scope") { scope(of: $0) },
            ]
        ).lines
    }

    private static func table(_ nodes: [SiteListing.Node]) -> [String] {
        Table(
            nodes, in: .text,
            [
                .plain("node") { $0.name },
                .plain("site") { $0.site },
                .plain("address") { $0.address ?? "-" },
                .plain("enrolled") { isoTime($0.enrolled) },
                .plain("token") { $0.joinedWith ?? "adopted" },
                .plain("key") { $0.key },
            ]
        ).paragraph
    }

    /// A reusable token stays valid after a node has joined with it, but no machine may be waiting for it.
    private static func table(_ tokens: [SiteListing.Token]) -> [String] {
        let clients = table(tokens.filter { $0.client == true }, heading: "client token")
        let pending = table(tokens.filter { $0.uses == 0 && $0.client != true }, heading: "pending token")
        let used = table(tokens.filter { $0.uses > 0 }, heading: "used token")
        guard !used.isEmpty else { return pending + clients }
        let note = "A used token can enroll more nodes until it expires or you revoke it."
        return pending + used + [note] + clients
    }

    private static func table(_ tokens: [SiteListing.Token], heading: String) -> [String] {
        Table(
            tokens, in: .text,
            [
                .plain(heading) { $0.id },
                .plain("site") { $0.site.isEmpty ? "-" : $0.site },
                .plain("kind") { kind(of: $0) },
                .plain("uses") { $0.client == true ? "-" : "\($0.uses)" },
                .plain("expires") { isoTime($0.expires) },
            ]
        ).paragraph
    }

    private static func kind(of token: SiteListing.Token) -> String {
        if let node = token.headOfficeNode { return "head office node \(node)" }
        if token.client == true { return "client" }
        let uses = token.singleUse ? "single-use" : "reusable"
        return token.imaging ? "imaging, \(uses)" : uses
    }
}

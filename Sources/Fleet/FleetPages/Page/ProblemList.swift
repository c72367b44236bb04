import FleetModel
import StatusUI
import Support

/// Groups of problems, each with links to its sites.
struct ProblemList {
    private static let pageSize = 10
    /// The number of sites that a group names.
    private static let namedSites = 3
    private static let shownVariants = 3

    let groups: [ProblemGroup]
    /// The page that lists the sites of a group.
    var sitesLink = "/?fleet"

    /// Names the first sites, and links to the whole list if there are more.
    static func links(to sites: [String], all target: String) -> String {
        let links = sites.prefix(namedSites).map { Markup.link(Table.link("site", $0), $0) }
        let rest = sites.count - links.count
        return links.joined(separator: ", ") + (rest > 0 ? " and \(Markup.link(target, "\(rest) more"))" : "")
    }

    /// The first groups, followed by a link to the others.
    func lines(limit: Int, noun: String) -> [String] {
        let rest = groups.count - limit
        return groups.prefix(limit).map(line)
            + (rest > 0 ? [Markup.link(sitesLink, pluralize(rest, "more \(noun)"))] : [])
    }

    /// Returns an empty string if there are no groups.
    func section(_ title: String, id: String, _ order: Table.Order) -> String {
        guard !groups.isEmpty else { return "" }
        let pager = Pager(id: id, count: groups.count, size: Self.pageSize, order)
        let items = groups[pager.range].map { "<li>\(line($0))\(Self.output(of: $0))</li>" }
        return Markup.section(
            title, "<ul class=\"problems\" id=\"\(id)\">\(items.joined())</ul>\(pager.links)")
    }

    private static func output(of group: ProblemGroup) -> String {
        guard let output = group.output, let site = group.members.first?.site else { return "" }
        return "<p class=\"soft\">The end of the output at \(Markup.escaped(site)):</p>\(Markup.code(output))"
    }

    /// The variants of several sites follow a heading.
    private func line(_ group: ProblemGroup) -> String {
        let link = "\(sitesLink)&problem=\(group.id)"
        let sites = group.members.map(\.site)
        guard !group.variants.isEmpty else {
            return "\(Self.links(to: sites, all: link)): \(Markup.escaped(group.text))"
        }
        var lines = group.variants.prefix(Self.shownVariants).map(line)
        let omitted = group.variants.count - lines.count
        if omitted > 0 {
            let all = sites.count == 1 ? Table.link("site", sites[0]) : link
            lines.append(Markup.link(all, "\(omitted) more of this kind"))
        }
        guard sites.count > 1 else { return lines.joined(separator: "<br>") }
        let heading = "\(Markup.link(link, "\(sites.count) sites")): \(Markup.escaped(group.text))"
        return ([heading] + lines).joined(separator: "<br>&emsp;")
    }
}

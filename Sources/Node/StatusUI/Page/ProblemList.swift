import FleetModel
import Support

/// Groups of equal problems, each with links to its sites.
struct ProblemList {
    private static let pageSize = 10
    /// The number of sites that a group names.
    private static let namedSites = 3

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

    private func line(_ group: ProblemGroup) -> String {
        let sites = Self.links(to: group.members.map(\.site), all: "\(sitesLink)&problem=\(group.id)")
        return "\(sites): \(Markup.escaped(group.text))"
    }
}

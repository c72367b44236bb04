import FleetModel
import HTTPFront
import StatusUI
import Support

/// The viewer's choice of sites, from a page's query. An empty field matches all sites.
struct SiteFilter {
    /// The state of the site, or on a rollout's page that of its progress.
    var state = ""
    var label = ""
    /// A part of the site's name.
    var name = ""
    /// The ID of a `ProblemGroup`.
    var problem = ""

    init() {}

    init(_ fields: QueryFields) {
        state = fields.values("state").last ?? ""
        label = fields.values("label").last ?? ""
        name = TextDecoding.trimmed((fields.values("name").last ?? "")[...])
        problem = fields.values("problem").last ?? ""
    }

    /// The fields to append to a query.
    var query: String {
        [("state", state), ("label", label), ("name", name), ("problem", problem)].filter { !$0.1.isEmpty }
            .map { "&" + Table.query($0.0, $0.1) }.joined()
    }

    func select(
        from sites: [FleetStatus.Site], problems: [ProblemGroup], stateOf: (FleetStatus.Site) -> String
    ) -> [FleetStatus.Site] {
        let affected = Set(group(in: problems)?.members.map(\.site) ?? [])
        let part = name.lowercased()
        return sites.filter { site in
            (state.isEmpty || state == stateOf(site)) && (label.isEmpty || site.labels.contains(label))
                && (part.isEmpty || site.name.lowercased().contains(part))
                && (problem.isEmpty || affected.contains(site.name))
        }
    }

    private func group(in problems: [ProblemGroup]) -> ProblemGroup? {
        problem.isEmpty ? nil : (problems + problems.flatMap(\.variants)).first { $0.id == problem }
    }

    /// - Parameter page: the query field that selects the page, and its value.
    func form(
        page: (key: String, value: String), states: [String], sites: [FleetStatus.Site],
        problems: [ProblemGroup], matching count: Int
    ) -> String {
        let labels = Set(sites.flatMap(\.labels) + (label.isEmpty ? [] : [label])).sorted()
        let all = Markup.link(Table.link(page.key, page.value), "Clear")
        let text = group(in: problems)?.text ?? "No site has this problem any more."
        let chosen =
            problem.isEmpty
            ? "" : Self.hidden("problem", problem) + "<p class=\"bad\">\(Markup.escaped(text))</p>"
        return """
            <form class="filter" action="/">\(Self.hidden(page.key, page.value))\(chosen)\
            \(Self.select("state", states, chosen: state))\(Self.select("label", labels, chosen: label))\
            <input name="name" type="search" size="12" aria-label="part of a site's name" placeholder="name" value="\(Markup.escaped(name))">\
            <button>Filter</button>\(query.isEmpty ? "" : "<span>\(count) of \(pluralize(sites.count, "site")). \(all)</span>")</form>
            """
    }

    private static func hidden(_ field: String, _ value: String) -> String {
        "<input type=\"hidden\" name=\"\(field)\" value=\"\(Markup.escaped(value))\">"
    }

    private static func select(_ field: String, _ values: [String], chosen: String) -> String {
        guard !values.isEmpty else { return "" }
        let options = values.map {
            "<option\($0 == chosen ? " selected" : "")>\(Markup.escaped($0))</option>"
        }
        return
            "<select name=\"\(field)\" aria-label=\"\(field)\"><option value=\"\">any \(field)</option>\(options.joined())</select>"
    }
}

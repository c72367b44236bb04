import FleetModel
import HTTPFront
import Support

/// The viewer's choice of sites, from a page's query. An empty field matches all sites.
struct SiteFilter {
    /// The state of the site, or on a rollout's page that of its progress.
    var state = ""
    var label = ""
    /// A part of the site's name.
    var name = ""

    init() {}

    init(_ fields: QueryFields) {
        (state, label) = (fields.values("state").last ?? "", fields.values("label").last ?? "")
        name = TextDecoding.trimmed((fields.values("name").last ?? "")[...])
    }

    /// The fields to append to a query.
    var query: String {
        [("state", state), ("label", label), ("name", name)].filter { !$0.1.isEmpty }
            .map { "&" + Table.query($0.0, $0.1) }.joined()
    }

    func matches(_ site: FleetStatus.Site, in state: String) -> Bool {
        (self.state.isEmpty || self.state == state) && (label.isEmpty || site.labels.contains(label))
            && (name.isEmpty || site.name.lowercased().contains(name.lowercased()))
    }

    /// - Parameter page: the query field that selects the page, and its value.
    func form(
        page: (key: String, value: String), states: [String], sites: [FleetStatus.Site], matching count: Int
    ) -> String {
        let labels = Set(sites.flatMap(\.labels) + (label.isEmpty ? [] : [label])).sorted()
        let all = Markup.link(Table.link(page.key, page.value), "Clear")
        return """
            <form class="filter" action="/"><input type="hidden" name="\(page.key)" value="\(Markup.escaped(page.value))">\
            \(Self.select("state", states, chosen: state))\(Self.select("label", labels, chosen: label))\
            <input name="name" type="search" size="12" aria-label="part of a site's name" placeholder="name" value="\(Markup.escaped(name))">\
            <button>Filter</button>\(query.isEmpty ? "" : "<span>\(count) of \(pluralize(sites.count, "site")). \(all)</span>")</form>
            """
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

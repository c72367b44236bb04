import FleetModel
import StatusModel
import StatusUI
import Support

/// The summaries at the top of the fleet's pages.
enum FleetCards {
    private typealias Part = (state: String, label: String, count: Int, tone: Table.Tone)

    static func sites(_ sites: [FleetStatus.Site]) -> String {
        let parts = FleetStatus.State.allCases.reversed().map { state -> Part in
            (state.rawValue, state.rawValue, sites.count { $0.state == state }, Table.Tone(state))
        }
        return card("Sites", link: "/?fleet", sites.count { $0.state == .ok }, "of \(sites.count) ok", parts)
    }

    static func progress(of rollout: FleetStatus.Summary, title: String) -> String {
        let parts = RolloutProgress.State.allCases.reversed().map { state -> Part in
            (
                state.rawValue, RolloutProgress(state).label, rollout.states[state.rawValue] ?? 0,
                Table.Tone(state)
            )
        }
        return card(
            title, link: Table.link("rollout", rollout.name), rollout.complete,
            "of \(rollout.sites) complete", parts)
    }

    /// - Parameter sentToPeers: the bytes that this node has sent to cluster members.
    static func savings(_ sites: [FleetStatus.Site], sentToPeers: Int64?) -> String {
        let known = sites.filter { $0.usage?.savedBytes != nil }
        var figures = sites.contains { $0.usage != nil } ? partial : unreported
        if let usage = WANUsage(ofFleet: known.flatMap(\.nodes).compactMap(\.health)),
            let saved = usage.savedBytes
        {
            figures = """
                <p class="big">\(Markup.bytes(saved)) <small>saved</small></p>
                <p>\(Markup.bytes(usage.servedBytes)) served at sites<br>\(Markup.bytes(usage.spentBytes)) over their links</p>
                <p class="soft">\(known.count) of \(pluralize(sites.count, "site")), since their nodes started</p>
                """
        }
        let members =
            sentToPeers.map { "<p>This node sent \(Markup.bytes($0)) to cluster members.</p>" } ?? ""
        return "<article><h2>WAN traffic</h2>\(figures)\(members)</article>"
    }

    /// The bytes that a rollout's newest revision has cost, beside those of a plain pull.
    static func transfer(of rollout: FleetStatus.Summary, _ sites: [RolloutProgress]) -> String {
        var figures = unreported
        if let sent = rollout.wanBytes, let plain = rollout.plainBytes {
            func bar(_ bytes: Int64, _ tone: Table.Tone) -> String {
                let percent = Int(Double(bytes) / Double(max(1, sent, plain)) * 100)
                return
                    "<div class=\"bar\"><i class=\"\(tone.rawValue)\" style=\"width:\(percent)%\"></i></div>"
            }
            let bound = rollout.wanIsPartial == true ? "<small>at least</small> " : ""
            figures = """
                <p class="big">\(bound)\(Markup.bytes(sent)) <small>sent</small></p>\(bar(sent, .busy))\(bar(plain, .soft))
                <p>\(Markup.bytes(plain)) for a plain pull</p>\(comparison(at: sites))
                """
        }
        return "<article><h2>WAN traffic</h2>\(figures)</article>"
    }

    /// Counts only complete sites, because the others have yet to fetch some of their bytes.
    private static func comparison(at sites: [RolloutProgress]) -> String {
        let complete = sites.filter { $0.state == .complete && $0.wanBytes != nil && $0.plainBytes != nil }
        let sent = complete.compactMap(\.wanBytes).reduce(0, +)
        let plain = complete.compactMap(\.plainBytes).reduce(0, +)
        guard sent < plain else { return "" }
        let percent = Int(Double(plain - sent) / Double(plain) * 100)
        return "<p class=\"soft\">\(percent) % less at \(pluralize(complete.count, "complete site"))</p>"
    }

    private static let unreported = "<p>No site has reported its traffic.</p>"
    private static let partial = "<p>The sites report only part of their traffic until they are upgraded.</p>"

    private static func card(_ title: String, link: String, _ count: Int, _ unit: String, _ parts: [Part])
        -> String
    {
        let parts = parts.filter { $0.count > 0 }
        let tags = parts.map {
            "<span class=\"tag \($0.tone.rawValue)\">\(Markup.link("\(link)&state=\($0.state)", "\($0.count) \($0.label)"))</span>"
        }
        return """
            <article><h2>\(Markup.link(link, title))</h2><p class="big">\(count) <small>\(unit)</small></p>
            <div class="bar">\(parts.map { "<i class=\"\($0.tone.rawValue)\" style=\"flex:\($0.count)\"></i>" }.joined())</div>
            <p>\(tags.joined(separator: " "))</p></article>
            """
    }
}

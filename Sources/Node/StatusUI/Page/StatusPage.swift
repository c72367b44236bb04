import StatusReport
import Support

/// The status report as one self-contained HTML page, without scripts or external resources.
struct StatusPage {
    /// The data that the page shows in addition to the report.
    struct Extras: Sendable {
        var history: TrafficHistory?
        var cached: ContentOverview?
        /// The current time in seconds since 1970.
        var now: Int64 = 0
        /// The URL at which the viewer reaches the node, such as `http://edge:4890`.
        var address: String?
        /// The fingerprint with which curl verifies a node that uses the built-in CA.
        var keyPin: String?
        var added = AddedSections()
        var order = Table.Order()
        var cluster: ClusterMap?
        /// The first images and modules in use that are not safe, as far as the viewer may see them.
        var atRisk: [OfflineItem] = []
    }

    let report: NodeStatusReport
    let extras: Extras

    init(_ report: NodeStatusReport, _ extras: Extras = Extras()) {
        self.report = report
        self.extras = extras
    }

    private var added: AddedSections { extras.added }

    var page: Page {
        let node = report.node
        let state = self.state
        // The fleet's state is the headline. The node's own follows it only if something is wrong.
        let isOwnAbove = added.banner.isEmpty || !state.isWell
        let subject = added.banner.isEmpty || state.isWell ? "" : "This node: "
        let own = Markup.banner(
            state.isWell ? .good : .bad, subject + state.headline, lines: state.problems.map(Markup.escaped))
        return Page(
            title: node.name ?? "edgenode", refresh: true,
            """
            <h1>\(Markup.escaped(node.name ?? "edgenode")) \
            <small>edgenode \(Markup.escaped(node.version)), up \(Markup.duration(node.uptimeSeconds))</small></h1>
            \(added.banner)\(isOwnAbove ? own : "")
            \(alarms)
            \(added.overview)\(isOwnAbove ? "" : own)\
            \(added.activity)\
            \(Markup.section("Images in use", node.keep.map { "<p>\($0.summary)</p>" } ?? ""))\
            \(Markup.section("Services", checks))\
            \(Markup.section("Offline", offline))\
            \(Markup.section("Cluster", extras.cluster.map { ClusterDrawing(map: $0).html } ?? ""))\
            \(Markup.section("Nodes", peers))\
            \(Markup.section("Client nodes", added.clientNodes))\
            <div class="cards">\(siteTraffic)\(traffic)\(store)</div>
            \(Markup.section("Hosted content", hosted))\
            \(Markup.section("Active downloads", Table.downloads(node.inFlight, in: .page).html))\
            \(Markup.section("Prefetch", warming))\
            \(Markup.section("Images and modules", contents))\
            \(Markup.section("Upstreams", upstreams))\
            \(Markup.section("Connect a client", clients))
            """)
    }

    private var checks: String {
        (report.node.checks ?? []).map { "<p>\(Markup.escaped("\($0.name): \($0.summary)"))</p>" }.joined()
    }

    private var offline: String {
        guard let offline = report.node.offline else { return "" }
        var lines = [offline.summary]
        if let survival = report.node.survival { lines.append("Copies: \(offline.copiesSummary(survival)).") }
        return lines.map { "<p>\(Markup.escaped($0))</p>" }.joined()
            + Table.offline(extras.atRisk, now: extras.now, in: .page).html
    }

    // MARK: statistics

    private var siteTraffic: String {
        // A head office shows the saving of its fleet instead.
        guard let site = report.node.siteTraffic, !added.showsSavings else { return "" }
        return """
            <article><h2>Whole site</h2><p>Saved: \(Markup.escaped(site.summary(size: Markup.bytes))).</p>
            <p class="soft">Each node counts since its startup. The other figures are this node's.</p></article>
            """
    }

    private var traffic: String {
        guard let history = extras.history else { return sinceStart }
        return [(48, 1800, "Last 24 hours"), (60, 43_200, "Last 30 days")].map { count, span, title in
            let samples = history.spans(count, of: Int64(span), now: extras.now)
            return card(
                title, samples, TrafficChart(samples: samples, span: span, link: report.node.linkName))
        }.joined() + sinceStart
    }

    private func card(_ title: String, _ samples: [TrafficSample], _ chart: TrafficChart) -> String {
        let all = samples.reduce(into: TrafficSample()) { $0.add($1) }
        func size(_ bytes: UInt64) -> String { Markup.bytes(Int64(clamping: bytes)) }
        guard all.answers > 0 || all.served > 0 || all.line > 0 else {
            return "<article><h2>\(title)</h2><p>Nothing served yet.</p></article>"
        }
        let hits =
            all.answers == 0
            ? "No responses to clients"
            : "\(all.answers) responses, \(all.hits * 100 / all.answers) % cache hits"
        let zones =
            report.traffic.bytesToOtherZones == nil ? "" : ". Content sent to other zones counts as served."
        // A head office serves its sites over their links, so its own saving would contradict the fleet's.
        let figure =
            added.showsSavings
            ? "\(size(all.served)) <small>served</small>"
            : "\(Markup.bytes(all.saved)) <small>of \(report.node.linkName) traffic saved</small>"
        return """
            <article><h2>\(title)</h2>
            <p class="big">\(figure)</p>
            \(chart.html)
            <p><span class="key served"></span>\(size(all.served)) served<br><span class="key line"></span>\
            \(size(all.line)) over the \(report.node.linkName)</p>
            <p class="soft">\(hits)\(zones)</p></article>
            """
    }

    private var sinceStart: String {
        let traffic = report.traffic
        let rate =
            traffic.hitRate.map { "\(Int(($0 * 100).rounded())) % cache hits" } ?? "no requests yet"
        let link = report.node.linkName
        let label = link.prefix(1).uppercased() + String(link.dropFirst())
        let line = traffic.lineWords(Markup.bytes).map { "<p>\(label) traffic: \($0).</p>" } ?? ""
        let neighbours = traffic.neighbourBytes.map {
            "<p>From peers in this zone: \(Markup.bytes(Int64($0))).</p>"
        }
        let sent = report.node.bytesSentToPeers.map { "<p>Sent to peers: \(Markup.bytes($0)).</p>" }
        return """
            <article><h2>Since startup</h2><p>\(rate)</p>
            \(Table.responses(traffic, in: .page).html)\(line)\(neighbours ?? "")\(sent ?? "")
            <p class="soft">Connections: \(traffic.connections), requests in flight: \(traffic.requestsInFlight), unverified \
            responses: \(traffic.unverified)</p></article>
            """
    }

    private var store: String {
        guard report.node.isStoreKnown else {
            return "<article><h2>Store</h2><p>Its size is unknown.</p></article>"
        }
        let store = report.node.store
        let limit = store.capacity == 0 ? "" : " <small>of \(Markup.bytes(store.capacity))</small>"
        let free = store.diskFreeBytes.map { "<p>\(Markup.bytes($0)) free on its disk</p>" } ?? ""
        var meter = ""
        if store.capacity > 0 {
            meter =
                "<meter min=\"0\" max=\"\(store.capacity)\" value=\"\(store.bytes)\">\(store.bytes)</meter>"
        }
        return """
            <article><h2>Store</h2><p class="big">\(Markup.bytes(store.bytes))\(limit)</p>\(meter)\(free)
            <p>\(fullness)</p>
            <p class="soft">\(store.objects) objects, \(store.references) names; \(store.evictedObjects) objects \
            evicted (\(Markup.bytes(store.evictedBytes)))</p></article>
            """
    }

    private var fullness: String {
        let store = report.node.store
        if store.capacity > 0, store.capacity - store.bytes < store.capacity / 10 {
            return "Full: the least used content is being evicted."
        }
        guard let left = extras.history?.secondsLeft(now: extras.now) else { return "Not filling up." }
        let days = left / 86_400
        switch days {
        case 0: return "Full within a day."
        case ..<1000: return "Full in about \(pluralize(days, "day"))."
        default: return "Not filling up."
        }
    }
}

import NodeConfig
import NodeRuntime
import Prefetch
import StatusReport
import StatusUI
import Support
import Warming

/// Formats a status report as a human-readable table.
enum StatusTable {
    private typealias Row = (String, String)

    static func lines(_ report: NodeStatusReport) -> [String] {
        let node = report.node
        let rows = [
            overview(report), traffic(report), content(node), site(node), activity(node), health(node),
        ].joined()
        return TextTable.lines(rows.map { [$0.0, $0.1] })
    }

    private static func overview(_ report: NodeStatusReport) -> [Row] {
        let node = report.node
        return [
            ("node", "edgenode \(node.version), up \(uptime(node.uptimeSeconds))"),
            ("ready", node.notReadyBecause.map { "no: \($0)" } ?? "yes"),
            ("store", store(of: node)),
            (
                "evicted",
                "\(pluralize(node.store.evictedObjects, "object")), \(ByteSize.rounded(node.store.evictedBytes))"
            ),
            (
                "hit rate",
                report.traffic.hitRate.map { "\(($0 * 1000).rounded() / 10) %" } ?? "nothing served yet"
            ),
            ("saved", saved(report.traffic)),
            (
                "clients",
                "\(pluralize(report.traffic.connections, "connection")), \(pluralize(report.traffic.requestsInFlight, "request")) in flight"
            ),
        ]
    }

    private static func traffic(_ report: NodeStatusReport) -> [Row] {
        var rows: [Row] = []
        if let line = report.traffic.lineWords(ByteSize.rounded) {
            let limit = report.traffic.lineLimit.map { "; current limit \(ByteRate.text(Int64($0)))" } ?? ""
            rows.append(("\(report.node.linkName) traffic", line + limit))
        }
        if let layers = report.traffic.layers, layers.deltas > 0 {
            let (sent, size) = (
                ByteSize.rounded(Int64(layers.deltaBytes)), ByteSize.rounded(Int64(layers.layerBytes))
            )
            rows.append(("layer deltas", "\(pluralize(layers.deltas, "layer")), \(sent) instead of \(size)"))
        }
        if let whole = report.traffic.layers?.whole, !whole.isEmpty {
            let reasons = whole.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
            rows.append(("whole layers", reasons.map { "\($0.key): \($0.value)" }.joined(separator: ", ")))
        }
        if let bytes = report.traffic.neighbourBytes, bytes > 0 {
            rows.append(("from this zone", ByteSize.rounded(Int64(bytes))))
        }
        if let bytes = report.node.bytesSentToPeers {
            rows.append(("sent to peers", ByteSize.rounded(bytes)))
        }
        for share in report.traffic.bySource where share.answers > 0 {
            rows.append(
                (
                    "from \(share.source)",
                    "\(pluralize(share.answers, "response")), \(ByteSize.rounded(Int64(share.bytes)))"
                ))
        }
        if report.traffic.unverified > 0 {
            rows.append(
                (
                    "unverified",
                    "\(pluralize(report.traffic.unverified, "response")) served before checksum verification"
                ))
        }
        return rows
    }

    private static func content(_ node: NodeStatus) -> [Row] {
        var rows: [Row] = []
        for upstream in node.upstreams {
            let kind = upstream.isParent == true ? "parent" : "upstream"
            rows.append((kind, "\(upstream.configuredURL) \(upstream.words)"))
        }
        for registry in node.registries {
            let cached = registry.cached
            rows.append(
                (
                    "images",
                    "\(registry.name): \(pluralize(cached.repositories, "repository", "repositories")), \(pluralize(cached.tags, "tag")),"
                        + " \(ByteSize.rounded(cached.bytes)); \(registry.words)"
                ))
        }
        if let modules = node.modules {
            let missing = modules.missingReplicas
            rows.append(
                (
                    "modules",
                    "\(pluralize(modules.versions, "version")) published"
                        + (missing > 0 ? ", \(missing) not yet replicated to \(modules.replicas) nodes" : "")
                ))
        }
        if let hosted = node.hosted { rows.append(("hosted", hosted.summary)) }
        return rows
    }

    private static func site(_ node: NodeStatus) -> [Row] {
        var rows: [Row] = []
        if let traffic = node.siteTraffic {
            rows.append(("site saved", traffic.summary(size: ByteSize.rounded)))
        }
        if let members = node.deadMembersSummary { rows.append(("members", members)) }
        if let offline = node.offline { rows.append(("offline", offline.summary)) }
        if let survival = node.survival {
            rows.append(
                ("copies", node.offline?.copiesSummary(survival) ?? "unknown: the node runs an older release")
            )
        }
        return rows
    }

    private static func activity(_ node: NodeStatus) -> [Row] {
        var rows: [Row] = []
        for download in node.inFlight {
            let total = download.totalBytes.map { " of \(ByteSize.rounded($0))" } ?? ""
            rows.append(
                (
                    "fetching",
                    "\(download.name): \(ByteSize.rounded(download.receivedBytes))\(total), \(pluralize(download.readers, "reader"))"
                ))
        }
        for list in node.warming ?? [] {
            rows.append(
                ("warming", "\(list.name): \(list.words(size: ByteSize.rounded, time: WarmProgress.time))"))
        }
        rows += node.site?.content?.rows(time: WarmProgress.time) ?? []
        if let clients = node.httpClients {
            let shown = clients.map {
                "\($0.address) (\($0.connections > 0 ? "connected" : uptime($0.lastSeenSeconds) + " ago"))"
            }
            rows.append(("still on HTTP", abridged(shown, to: 10)))
        }
        return rows
    }

    private static func health(_ node: NodeStatus) -> [Row] {
        var rows: [Row] = []
        for check in node.checks ?? [] { rows.append((check.name, check.summary)) }
        if let keep = node.keep { rows.append(("keep", keep.summary)) }
        return rows + node.problemRows
    }

    static func store(of node: NodeStatus) -> String {
        guard node.isStoreKnown else { return "unknown" }
        let store = node.store
        let capacity = store.capacity > 0 ? " of \(ByteSize.rounded(store.capacity))" : ""
        return "\(ByteSize.rounded(store.bytes))\(capacity), \(pluralize(store.objects, "object")), "
            + pluralize(store.references, "name")
    }

    private static func saved(_ traffic: Traffic) -> String {
        let served = ByteSize.rounded(Int64(traffic.servedBytes + (traffic.bytesToOtherZones ?? 0)))
        let receivers = traffic.bytesToOtherZones == nil ? "clients" : "clients and other zones"
        return "\(ByteSize.rounded(Int64(traffic.bytesSaved))) of \(served) served to \(receivers)"
    }

    private static func uptime(_ seconds: Int) -> String {
        // Use coarser units for long uptimes.
        let unit = seconds >= 86_400 ? 3600 : seconds >= 3600 ? 60 : 1
        return DurationText.text(.seconds(seconds / unit * unit))
    }
}

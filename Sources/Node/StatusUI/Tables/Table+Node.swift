import StatusReport
import Support

/// An earlier status of a node, from which `edgenode top` derives rates.
package struct RateBaseline {
    package let report: NodeStatusReport
    /// The time since the report.
    let seconds: Double

    /// Returns nil if the node has restarted since, which resets its counters.
    package init?(_ report: NodeStatusReport, secondsBefore seconds: Double, _ current: NodeStatusReport) {
        guard seconds > 0, report.node.uptimeSeconds <= current.node.uptimeSeconds else { return nil }
        self.report = report
        self.seconds = seconds
    }

    func perSecond<Count: BinaryInteger>(_ now: Count, _ then: Count?) -> Double? {
        then.map { max(0, Double(now) - Double($0)) / seconds }
    }

    /// Formats the rate at which a number of bytes has grown, or returns nil if the earlier number is unknown.
    package func byteRate<Count: BinaryInteger>(_ now: Count, _ then: Count?, in form: Table.Form) -> String?
    {
        perSecond(now, then).map { form.size(Int64(exactly: $0.rounded(.down)) ?? .max) + "/s" }
    }
}

/// The tables of one node, in `edgenode top`, `edgenode ls` and the status page.
extension Table {
    /// The responses by their source. A page leaves out the sources without any.
    package static func responses(_ traffic: Traffic, since baseline: RateBaseline? = nil, in form: Form)
        -> Table
    {
        typealias SourceColumn = Column<Traffic.Share>
        func earlier(_ share: Traffic.Share) -> Traffic.Share? {
            baseline?.report.traffic.bySource.first { $0.source == share.source }
        }
        let columns = [
            SourceColumn("source", text: "FROM") {
                Cell(form.kind == .page ? $0.source.replacing("_", with: " ") : $0.source)
            },
            SourceColumn("responses") { Cell(count: $0.answers) },
            SourceColumn("responses/s", only: .text) {
                Cell(baseline?.perSecond($0.answers, earlier($0)?.answers)?.formatted(decimals: 1) ?? "-")
            },
            SourceColumn("bytes") { Cell(bytes: Int64($0.bytes), in: form) },
            SourceColumn("bytes/s", only: .text) {
                Cell(baseline?.byteRate($0.bytes, earlier($0)?.bytes, in: form) ?? "-")
            },
        ]
        return Table(traffic.bySource.filter { form.kind == .text || $0.answers > 0 }, in: form, columns)
    }

    package static func peers(_ peers: [NodeStatus.Peer], since baseline: RateBaseline? = nil, in form: Form)
        -> Table
    {
        typealias PeerColumn = Column<NodeStatus.Peer>
        func rate(_ peer: NodeStatus.Peer, _ bytes: KeyPath<NodeStatus.Peer, UInt64>) -> Cell {
            let earlier = baseline?.report.node.peers?.first { $0.node == peer.node }
            return Cell(baseline?.byteRate(peer[keyPath: bytes], earlier?[keyPath: bytes], in: form) ?? "-")
        }
        let columns = [
            PeerColumn("name", text: "MEMBER") { Cell($0.name ?? abbreviated(key: $0.node)) },
            PeerColumn.plain("address") { $0.address },
            PeerColumn.plain("zone") { $0.zone },
            PeerColumn("state") { Cell(stateOf: $0, in: form) },
            PeerColumn("round trip", text: "RTT") { Cell(roundTripOf: $0) },
            PeerColumn("received", text: "IN") { Cell(bytes: Int64(clamping: $0.receivedBytes), in: form) },
            PeerColumn("in/s", only: .text) { rate($0, \.receivedBytes) },
            PeerColumn("sent", text: "OUT") { Cell(bytes: Int64(clamping: $0.sentBytes), in: form) },
            PeerColumn("out/s", only: .text) { rate($0, \.sentBytes) },
            PeerColumn("objects", only: .page) { Cell(count: $0.objects) },
        ]
        return Table(peers, id: "peers", in: form, columns)
    }

    package static func downloads(
        _ downloads: [NodeStatus.InFlight], since baseline: RateBaseline? = nil, in form: Form
    ) -> Table {
        typealias DownloadColumn = Column<NodeStatus.InFlight>
        let columns = [
            DownloadColumn.plain("fetching") { form.kind == .text ? abbreviated(name: $0.name) : $0.name },
            DownloadColumn("received") { Cell(bytes: $0.receivedBytes, in: form) },
            DownloadColumn("total") { Cell(bytes: $0.totalBytes, in: form) },
            DownloadColumn("rate", only: .text) { download in
                let earlier = baseline?.report.node.inFlight.first { $0.name == download.name }
                return Cell(
                    baseline?.byteRate(download.receivedBytes, earlier?.receivedBytes, in: form) ?? "-")
            },
            DownloadColumn("readers") { Cell(count: $0.readers) },
        ]
        return Table(downloads, in: form, columns)
    }

    /// - Parameter now: seconds since 1970.
    package static func contents(_ items: [ContentItem], id: String = "", now: Int64, in form: Form) -> Table
    {
        typealias ItemColumn = Column<ContentItem>
        let columns = [
            ItemColumn("name") { form.kind == .text ? Cell($0.name) : Cell(linking: $0) },
            ItemColumn("platforms", only: .text) {
                Cell($0.kind == .module ? "module" : $0.platforms.joined(separator: ","))
            },
            ItemColumn("size") { Cell(bytes: $0.bytes, in: form) },
            ItemColumn("last used") { item in
                let age = max(0, now - Int64(item.lastUsed.timeIntervalSince1970))
                return Cell(roughAge(seconds: age), number: age)
            },
            ItemColumn("", only: .text) { Cell($0.marks.joined(separator: " ")) },
        ]
        return Table(items, id: id, in: form, columns)
    }

    package static func offline(_ items: [OfflineItem], now: Int64, in form: Form) -> Table {
        typealias ItemColumn = Column<OfflineItem>
        let columns = [
            ItemColumn.plain("name") { $0.name },
            ItemColumn("offline") { Cell($0.state.rawValue, tone: $0.state.isPullable ? nil : .warn) },
            ItemColumn("platforms", only: .text) {
                Cell($0.kind == .module ? "module" : $0.platforms.joined(separator: ","))
            },
            ItemColumn.plain("last used") { item in
                item.lastUsed.map { roughAge(seconds: max(0, now - Int64($0.timeIntervalSince1970))) } ?? "-"
            },
            ItemColumn.plain("reason") { $0.explanation },
        ]
        return Table(items, in: form, columns)
    }

    package static func scan(_ report: ScanReport, in form: Form) -> Table {
        let vulnerabilities = 3
        let columns = ScanReport.columns.enumerated().map { index, heading in
            Column<[String]>(heading) { row in
                Cell(row[index], tone: index == vulnerabilities && !row[index].isEmpty ? .bad : nil)
            }
        }
        return Table(report.rows, id: "scan", in: form, columns)
    }

    /// Formats an age in whole units, such as `5 min ago`.
    package static func roughAge(seconds: Int64) -> String {
        switch seconds {
        case ..<60: "just now"
        case ..<3600: "\(seconds / 60) min ago"
        case ..<172_800: "\(seconds / 3600) h ago"
        default: "\(seconds / 86_400) days ago"
        }
    }

    /// Returns the start of a node's key, without the name of its algorithm.
    package static func abbreviated(key: String) -> String {
        String(key.split(separator: ":").last?.prefix(12) ?? "")
    }

    /// Abbreviates the digest in a name, so that it fits on a line.
    private static func abbreviated(name: String) -> String {
        guard let colon = name.lastIndex(of: ":"), name[..<colon].hasSuffix("@sha256") else { return name }
        return String(name[...colon] + name[name.index(after: colon)...].prefix(12))
    }
}

extension Table.Cell {
    fileprivate init(stateOf peer: NodeStatus.Peer, in form: Table.Form) {
        let isSound = peer.state == "alive" && peer.badDataCount == 0
        self.init(peer.state, tone: peer.state == "dead" ? .bad : isSound ? .good : .warn)
        if form.kind == .page, peer.badDataCount > 0 { notes = ["bad responses: \(peer.badDataCount)"] }
    }

    /// The last measurement of a peer that does not answer is out of date, and is not shown.
    fileprivate init(roundTripOf peer: NodeStatus.Peer) {
        let time = peer.state == "alive" ? peer.roundTripMilliseconds : nil
        self.init(
            time.map { "\($0.formatted(decimals: 1)) ms" } ?? "-", number: time.map { Int64($0 * 10) } ?? .max
        )
    }

    fileprivate init(linking item: ContentItem) {
        let marks = item.marks.isEmpty ? "" : " (\(item.marks.joined(separator: ", ")))"
        self.init(item.name + marks, link: item.kind == .image ? Table.link("image", item.repository) : nil)
    }
}

extension ContentItem {
    /// An image's name without its tag or digest.
    var repository: String {
        let start = name.lastIndex(of: "/") ?? name.startIndex
        return String(name[..<(name[start...].firstIndex { $0 == ":" || $0 == "@" } ?? name.endIndex)])
    }
}

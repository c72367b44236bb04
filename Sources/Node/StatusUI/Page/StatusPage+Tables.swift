import StatusReport

extension StatusPage {
    var inFlight: String {
        Markup.table(
            ["", "received", "total", "clients"],
            report.node.inFlight.map {
                [
                    $0.name, Markup.bytes($0.receivedBytes), $0.totalBytes.map(Markup.bytes) ?? "unknown",
                    String($0.readers),
                ]
            })
    }

    /// The health of hosted content. Its problems are at the top of the page.
    var hosted: String {
        guard let hosted = report.node.hosted else { return "" }
        let lists = [
            ("missing", hosted.missing), ("unavailable", hosted.unavailable),
            ("under-replicated", hosted.underReplicated),
        ]
        var rows: [[String]] = []
        for case (let state, let list?) in lists {
            rows += list.items.map { [$0.name, state, "\($0.replicas ?? 0) of \($0.wantedReplicas ?? 0)"] }
            if list.total > list.items.count {
                rows.append(["\(list.total - list.items.count) more", state, ""])
            }
        }
        return "<p>\(Markup.escaped(hosted.summary))</p>"
            + hosted.cautions.map { "<p class=\"bad\">\(Markup.escaped($0.description))</p>" }.joined()
            + Markup.table(["name", "state", "replicas"], rows)
    }

    /// The table of scheduled warming lists.
    var warming: String {
        Markup.table(
            ["list", "state"],
            (report.node.warming ?? []).map {
                [$0.name, $0.words(size: Markup.bytes, time: Markup.duration)]
            })
    }

    /// The table of peers.
    var peers: String {
        guard let peers = report.node.peers else { return "" }
        guard !peers.isEmpty else { return "<p>No peers yet.</p>" }
        return Table(
            id: "peers",
            heads: ["name", "zone", "state", "round trip", "received", "sent", "objects", "address"],
            rows: (peers.filter { $0.state != "alive" } + peers.filter { $0.state == "alive" }).map { peer in
                let (isAlive, time) = (peer.state == "alive", peer.roundTripMilliseconds)
                return [
                    Table.Cell(peer.name ?? String(peer.node.prefix(12))), Table.Cell(peer.zone),
                    Table.Cell(
                        peer.state + (peer.badDataCount == 0 ? "" : ", bad responses: \(peer.badDataCount)"),
                        tone: peer.state == "dead" ? .bad : isAlive && peer.badDataCount == 0 ? .good : .warn),
                    Table.Cell(
                        isAlive ? time.map { "\(($0 * 10).rounded() / 10) ms" } ?? "" : "",
                        number: time.map { Int64($0 * 10) }),
                    Table.Cell(bytes: Int64(clamping: peer.receivedBytes)),
                    Table.Cell(bytes: Int64(clamping: peer.sentBytes)),
                    Table.Cell(String(peer.objects), number: Int64(peer.objects)), Table.Cell(peer.address),
                ]
            }
        ).html(extras.order)
    }

    /// The tables of the most recently used and the largest content.
    var contents: String {
        guard let cached = extras.cached, cached.count > 0 else { return "" }
        return """
            <div class="halves"><div><h3>Recently used</h3>\(Self.table(cached.latest, id: "recent", now: extras.now).html(extras.order))</div>
            <div><h3>Largest</h3>\(Self.table(cached.largest, id: "largest", now: extras.now).html(extras.order))</div></div>
            <p><a href="/?find=">Search all \(cached.count)</a></p>
            """
    }

    var upstreams: String {
        let upstreams = report.node.upstreams.map { upstream in
            [
                upstream.configuredName + (upstream.isParent == true ? " (parent)" : ""),
                [upstream.isHealthy ? upstream.detail.isEmpty ? "up" : "" : "down", upstream.detail]
                    .filter { !$0.isEmpty }.joined(separator: ": "),
            ]
        }
        let registries = report.node.registries.map {
            [
                $0.name, String($0.cached.repositories), String($0.cached.tags),
                Markup.bytes($0.cached.bytes),
                $0.words,
            ]
        }
        return Markup.table(["upstream", "state"], upstreams)
            + Markup.table(["registry", "images", "tags", "size", "state"], registries)
    }

    /// The commands to copy and run on a client machine.
    var clients: String {
        guard let address = extras.address.map(Markup.escaped) else { return "" }
        let options = extras.keyPin.map { "-fsSk --pinnedpubkey \(Markup.escaped($0))" } ?? "-fsS"
        return """
            <p>Configure Docker, containerd, Podman and other clients installed on a machine:</p>
            <code>curl \(options) \(address)/client-config | sudo sh</code>
            <p>Configure the go command for the current user:</p>
            <code>curl \(options) '\(address)/client-config/go?form=go-env' | sh</code>
            <p class="soft">Click a command to select it. <a href="/client-config/">What these commands do</a></p>
            """
    }

    static func table(_ items: [ContentItem], id: String, now: Int64) -> Table {
        Table(
            id: id, heads: ["name", "size", "last used"],
            rows: items.map { item in
                let age = max(0, Int(now) - Int(item.lastUsed.timeIntervalSince1970))
                let marks = item.marks.joined(separator: ", ")
                return [
                    Table.Cell(
                        item.name + (marks.isEmpty ? "" : " (\(marks))"),
                        link: item.kind == .image
                            ? Table.link("image", ImagePage.repository(of: item.name)) : nil),
                    Table.Cell(bytes: item.bytes),
                    Table.Cell(age < 60 ? "now" : "\(Markup.duration(age)) ago", number: Int64(age)),
                ]
            })
    }
}

/// The page for searching cached content.
struct ContentsPage {
    static let limit = 200

    let words: String
    let cached: ContentOverview?
    let now: Int64
    var order = Table.Order()

    var page: Page {
        let answer: String
        if let cached {
            let shown =
                cached.count > cached.latest.count
                ? "; showing the \(cached.latest.count) most recently used:" : ""
            answer =
                "<p>\(cached.count) found\(shown)</p>\(StatusPage.table(cached.latest, id: "found", now: now).html(order))"
        } else {
            answer = "<p class=\"bad\">Failed to read the store; see the node's log.</p>"
        }
        return Page(
            title: "Images and modules", refresh: false,
            """
            <h1>Images and modules</h1>
            <section><form><input name="find" type="search" aria-label="part of a name" placeholder="nginx, golang.org/x" \
            value="\(Markup.escaped(words))" autofocus> <button>Search</button></form>
            \(answer)
            <p class="soft">On the node: edgenode ls, edgenode why NAME, edgenode rm NAME.</p></section>
            """)
    }
}

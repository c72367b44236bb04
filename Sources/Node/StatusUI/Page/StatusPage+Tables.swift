import StatusReport

extension StatusPage {
    /// The health of hosted content. Its problems are at the top of the page.
    var hosted: String {
        guard let hosted = report.node.hosted else { return "" }
        let lists = [
            ("missing", hosted.missing), ("unavailable", hosted.unavailable),
            ("under-replicated", hosted.underReplicated),
        ]
        var rows: [(name: String, state: String, replicas: String)] = []
        for case (let state, let list?) in lists {
            rows += list.items.map { ($0.name, state, "\($0.replicas ?? 0) of \($0.wantedReplicas ?? 0)") }
            if list.total > list.items.count {
                rows.append(("\(list.total - list.items.count) more", state, ""))
            }
        }
        let table = Table(
            rows, in: .page,
            [.plain("name") { $0.name }, .plain("state") { $0.state }, .plain("replicas") { $0.replicas }])
        return "<p>\(Markup.escaped(hosted.summary))</p>"
            + hosted.cautions.map { "<p class=\"bad\">\(Markup.escaped($0.description))</p>" }.joined()
            + table.html
    }

    /// The table of scheduled warming lists.
    var warming: String {
        Table(
            report.node.warming ?? [], in: .page,
            [
                .plain("list") { $0.name },
                .plain("state") { $0.words(size: Markup.bytes, time: Markup.duration) },
            ]
        ).html
    }

    /// The table of peers.
    var peers: String {
        guard let peers = report.node.peers else { return "" }
        guard !peers.isEmpty else { return "<p>No peers yet.</p>" }
        let unreachableFirst = peers.filter { $0.state != "alive" } + peers.filter { $0.state == "alive" }
        return Table.peers(unreachableFirst, in: .page).html(extras.order)
    }

    /// The tables of the most recently used and the largest content.
    var contents: String {
        guard let cached = extras.cached, cached.count > 0 else { return "" }
        let recent = Table.contents(cached.latest, id: "recent", now: extras.now, in: .page)
        let largest = Table.contents(cached.largest, id: "largest", now: extras.now, in: .page)
        return """
            <div class="halves"><div><h3>Recently used</h3>\(recent.html(extras.order))</div>
            <div><h3>Largest</h3>\(largest.html(extras.order))</div></div>
            <p><a href="/?find=">Search all \(cached.count)</a></p>
            """
    }

    var upstreams: String {
        let upstreams = Table(
            report.node.upstreams, in: .page,
            [
                .plain("upstream") { $0.configuredName + ($0.isParent == true ? " (parent)" : "") },
                .plain("state") { $0.words },
            ])
        let registries = Table(
            report.node.registries, in: .page,
            [
                .plain("registry") { $0.name },
                .plain("images") { "\($0.cached.repositories)" },
                .plain("tags") { "\($0.cached.tags)" },
                .plain("size") { Markup.bytes($0.cached.bytes) },
                .plain("state") { $0.words },
            ])
        return upstreams.html + registries.html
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
            let table = Table.contents(cached.latest, id: "found", now: now, in: .page)
            answer = "<p>\(cached.count) found\(shown)</p>\(table.html(order))"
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

/// Draws a `ClusterMap` as SVG: this node is a bar on the left, with a pair of arrows to each row on the right.
///
/// Horizontal positions are percentages and there is no `viewBox`, so the text keeps its size on a phone.
struct ClusterDrawing {
    private static let (titleHeight, rowHeight, padding, gap) = (24, 52, 2, 8)
    /// The horizontal position in pixels at which the arrows meet this node.
    private static let barEnd = 38
    /// The most characters of a name, which fit into half of a phone's width.
    private static let nameLimit = 20

    let map: ClusterMap

    var html: String {
        let boxes = [map.own] + map.others
        let peak = boxes.flatMap(\.rows).map { max($0.received, $0.sent) }.max() ?? 0
        var (frames, content, y) = ("", "", 0)
        for (index, box) in boxes.enumerated() {
            let height = Self.titleHeight + box.rows.count * Self.rowHeight + Self.padding
            frames +=
                index == 0
                ? "<rect class=\"own\" width=\"100%\" height=\"\(height)\" rx=\"6\"/>"
                : "<rect class=\"box\" x=\"48%\" y=\"\(y)\" width=\"51.8%\" height=\"\(height)\" rx=\"6\"/>"
            content += Self.label(
                box.title, class: "zone", x: index == 0 ? "0" : "48%", y: y + 17, limit: index == 0 ? 36 : 20)
            for (position, row) in box.rows.enumerated() {
                content += Self.draw(row, at: y + Self.titleHeight + position * Self.rowHeight, peak: peak)
            }
            y += height + Self.gap
        }
        let (top, height) = (Self.titleHeight, y - Self.gap + 1)
        let name = Self.shortened(map.name, to: min(40, (height - top - 24) / 8))
        let grouped =
            map.isGrouped
            ? " Zones and nodes with less traffic are grouped; the table of nodes lists them all." : ""
        let isParentMember = map.others.contains { $0.title == "parent" && $0.rows.first?.name == "cluster" }
        let twice = isParentMember ? " The parent is a member, so its bytes also appear in its zone." : ""
        return """
            <div class="halves"><svg class="cluster" width="100%" height="\(height)" role="img" \
            aria-label="The cluster as this node sees it" aria-describedby="cluster-text">\
            <desc id="cluster-text">\(Markup.escaped(text))</desc>\
            <rect class="own" width="\(Self.barEnd + 8)" height="\(height)" rx="6"/>\(frames)\
            <rect class="self" x="8" y="\(top)" width="\(Self.barEnd - 8)" height="\(height - top - 8)" rx="4"/>\
            <text class="self" text-anchor="middle" transform="translate(28 \((height + top - 8) / 2)) rotate(-90)">\
            \(Markup.escaped(name))</text>\(content)</svg>
            <div><p><span class="key line"></span>received by this node<br><span class="key out"></span>sent by this node</p>
            <p class="soft">The bar on the left is this node. A wider arrow means more content since its start. Times are \
            round trips, or a server's response time.</p>
            <p class="soft">The drawing shows only what this node has observed, and no transfers between other nodes.\(twice)\(grouped)</p></div></div>
            """
    }

    /// The drawing in words, for screen readers.
    private var text: String {
        ([map.own] + map.others).map { box in
            box.rows.isEmpty
                ? "\(box.title): only this node."
                : "\(box.title): \(box.rows.map(Self.words).joined(separator: "; "))."
        }.joined(separator: " ")
    }

    private static func words(for row: ClusterMap.Row) -> String {
        let moved = [(row.received, "received from it"), (row.sent, "sent to it")].filter { $0.0 > 0 }
        return ([row.name, row.detail].filter { !$0.isEmpty } + moved.map { "\(size($0)) \($1)" })
            .joined(separator: ", ")
    }

    private static func draw(_ row: ClusterMap.Row, at y: Int, peak: UInt64) -> String {
        let middle = y + rowHeight / 2
        var svg = "<g><title>\(Markup.escaped(words(for: row)))</title>"
        svg += label(row.name, class: "name", x: "48%", y: row.detail.isEmpty ? middle + 4 : middle - 3)
        if !row.detail.isEmpty {
            svg += label(row.detail, class: row.tone.rawValue, x: "48%", y: middle + 13)
        }
        if row.received == 0, row.sent == 0 {
            svg += "<line class=\"idle\" x1=\"\(barEnd)\" x2=\"48%\" y1=\"\(middle)\" y2=\"\(middle)\"/>"
        }
        let offset = row.received > 0 && row.sent > 0 ? 5 : 0
        if row.received > 0 { svg += arrow(row.received, peak: peak, y: middle - offset, isIncoming: true) }
        if row.sent > 0 { svg += arrow(row.sent, peak: peak, y: middle + offset, isIncoming: false) }
        return svg + "</g>"
    }

    /// The label of an incoming arrow is above it, and that of an outgoing one below.
    private static func arrow(_ bytes: UInt64, peak: UInt64, y: Int, isIncoming: Bool) -> String {
        let width = 1 + Int((Double(bytes) / Double(peak) * 7).rounded())
        let half = width / 2 + 3
        // A nested element positions the head by a percentage. The shaft is shifted to end inside the head.
        let head =
            isIncoming
            ? "<path d=\"M\(barEnd) \(y)l10 -\(half)v\(2 * half)z\"/>"
            : "<svg x=\"48%\" y=\"\(y)\" overflow=\"visible\"><path d=\"M0 0l-10 -\(half)v\(2 * half)z\"/></svg>"
        return
            "<g class=\"\(isIncoming ? "in" : "out")\"><line x1=\"\(barEnd + 9)\" x2=\"48%\" y1=\"\(y)\" y2=\"\(y)\" "
            + "stroke-width=\"\(width)\"\(isIncoming ? "" : " transform=\"translate(-9)\"")/>\(head)</g>"
            + "<text class=\"bytes \(isIncoming ? "in" : "out")\" x=\"\(barEnd + 16)\" y=\"\(isIncoming ? y - 7 : y + 15)\">\(size(bytes))</text>"
    }

    private static func label(_ text: String, class name: String, x: String, y: Int, limit: Int = nameLimit)
        -> String
    {
        "<text class=\"\(name)\" x=\"\(x)\" dx=\"8\" y=\"\(y)\">\(Markup.escaped(shortened(text, to: limit)))</text>"
    }

    /// Omits the middle of a long name, because the names of a fleet often differ only at their ends.
    private static func shortened(_ text: String, to limit: Int) -> String {
        text.count <= limit ? text : "\(text.prefix(limit / 2))…\(text.suffix(max(0, (limit - 1) / 2)))"
    }

    private static func size(_ bytes: UInt64) -> String { Markup.bytes(Int64(clamping: bytes)) }
}

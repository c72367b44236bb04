/// An SVG bar chart with two bars for each time span: the bytes served to clients and the traffic over the node's link.
struct TrafficChart {
    /// The samples, oldest first.
    let samples: [TrafficSample]
    /// The duration of each sample in seconds.
    let span: Int
    /// See `NodeStatus.linkName`.
    let link: String

    var html: String {
        let total = samples.reduce(into: TrafficSample()) { $0.add($1) }
        let peak = max(samples.map { max($0.served, $0.line) }.max() ?? 0, 1)
        let columns = samples.enumerated().map { index, sample in
            let age = (samples.count - 1 - index) * span
            let words = "\(Self.size(sample.served)) served, \(Self.size(sample.line)) over the \(link)"
            return "<g><title>\(age == 0 ? "now" : "\(Markup.duration(age)) ago"): \(words)</title>"
                + "<rect class=\"all\" x=\"\(index * 10)\" y=\"0\" width=\"10\" height=\"100\"/>"
                + Self.column("served", index * 10 + 1, sample.served, peak)
                + Self.column("line", index * 10 + 5, sample.line, peak) + "</g>"
        }
        let hours = samples.count * span / 3600
        let time = hours > 48 ? "\(hours / 24) days" : "\(hours) hours"
        return """
            <div class="chart"><div class="y"><span>\(Self.size(peak))</span><span>\(Self.size(peak / 2))</span><span>0</span></div>\
            <svg viewBox="0 0 \(samples.count * 10) 100" preserveAspectRatio="none" role="img" aria-label="\
            \(Self.size(total.served)) served in \(time), \(Self.size(total.line)) over the \(link)">\(columns.joined())</svg>\
            <div class="x"><span>\(time) ago</span><span>now</span></div></div>
            """
    }

    private static func column(_ name: String, _ x: Int, _ value: UInt64, _ peak: UInt64) -> String {
        guard value > 0 else { return "" }
        // Keep any nonzero value visible.
        let height = max(2, Int((Double(value) / Double(peak) * 100).rounded()))
        return "<rect class=\"\(name)\" x=\"\(x)\" y=\"\(100 - height)\" width=\"4\" height=\"\(height)\"/>"
    }

    private static func size(_ bytes: UInt64) -> String { Markup.bytes(Int64(clamping: bytes)) }
}

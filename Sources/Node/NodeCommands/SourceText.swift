import NodeConfig
import NodeRuntime
import StatusReport
import StatusUI
import Support

/// Formats sources and their measurements for `edgenode peers` and `why`.
enum SourceText {
    /// The table of all sources, in their order.
    static func table(_ sources: [SourceSummary]) -> Table {
        Table(
            sources.enumerated(), in: .text,
            [
                .plain("order") { "\($0.offset + 1)" },
                .plain("source") { $0.element.name },
                .plain("where") { place(of: $0.element) },
                .plain("RTT") { $0.element.rtt.map(milliseconds) ?? "-" },
                .plain("rate") { $0.element.rate.map(rate) ?? "not measured" },
                .plain("measured") { $0.element.age.map(age) ?? "" },
                .plain("rule") { rule(of: $0.element) ?? "" },
            ]
        )
    }

    /// Returns a heading for a layer or a zip, and its lines.
    static func lines(_ fetch: FetchExplanation) -> (head: String, lines: [String]) {
        let isLayer = fetch.name.contains(":")
        let name = isLayer ? fetch.name.split(separator: ":").last.map { String($0.prefix(12)) } : nil
        let subject = [name, fetch.size.map { ByteSize.rounded($0) }].compactMap(\.self).joined(
            separator: ", ")
        if let order = fetch.order {
            let lines = order.enumerated().map { position, source in
                let facts = [
                    source.rtt.map(milliseconds), source.rate.map(rate) ?? "not measured", rule(of: source),
                ]
                return "\(position + 1). \(source.name) (\(place(of: source))): "
                    + facts.compactMap(\.self).joined(separator: ", ")
            }
            return isLayer
                ? ("layer", ["\(subject): not cached; the node would ask"] + lines) : ("would ask", lines)
        }
        let shares = (fetch.senders ?? []).map { "\(ByteSize.rounded($0.bytes ?? 0)) from \($0.name)" }
        let method = fetch.method.map { $0 == "delta" ? " as a delta" : " as missing chunks" } ?? ""
        let first = subject + (shares.isEmpty ? "" : ": \(abridged(shares, to: 4))\(method)")
        return (isLayer ? "layer" : fetch.name, [first] + (fetch.explanation.map { [$0] } ?? []))
    }

    static func milliseconds(_ time: Double) -> String { "\(time.formatted(decimals: 1)) ms" }

    private static func place(of source: SourceSummary) -> String {
        source.kind == "neighbor" ? "this zone" : source.zone.map { "zone \($0)" } ?? source.kind
    }

    private static func rate(_ rate: Double) -> String {
        ByteSize.rounded(Int64(exactly: rate.rounded()) ?? .max) + "/s"
    }

    private static func age(_ seconds: Double) -> String {
        let (value, unit) = seconds < 90 ? (seconds, "s") : (seconds / 60, "min")
        return "\(value.formatted(decimals: 0)) \(unit) ago"
    }

    private static func rule(of source: SourceSummary) -> String? {
        source.rule.map { rule in
            switch rule {
            case "zone_order": rule
            case "outpaces": "outpaces the next"
            default: rule.replacing("_", with: " ")
            }
        }
    }
}

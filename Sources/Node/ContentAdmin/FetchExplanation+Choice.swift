import FetchPlanning
import NodeCluster
import PeerExchange
import StatusReport
import Support

extension FetchExplanation {
    /// Sets the senders of a download, and the reason why they were chosen.
    mutating func describe(_ choice: SourceMeter.Choice, in catalog: SourceCatalog) {
        let estimates = (choice.outpaced.map { [$0.peers, $0.by] } ?? []) + choice.ranking
        senders = choice.senders.map { source, bytes in
            var summary = catalog.summary(of: source)
            let estimate = estimates.first { $0.id == source }
            (summary.rtt, summary.rate) = (estimate?.roundTrip.map { $0 / .milliseconds(1) }, estimate?.rate)
            summary.bytes = bytes
            return summary
        }
        method = choice.reduction?.method.rawValue
        (reason, explanation) = Self.words(for: choice) { catalog.summary(of: $0).name }
    }

    private static func words(for choice: SourceMeter.Choice, name: (SourceID) -> String) -> (String, String)
    {
        if choice.isCopy { return ("copy", "A neighbor placed it here as a copy for the zone.") }
        guard choice.isRanked else { return ("no_peers", "No peers were asked.") }
        var senders = choice.senders.map(\.source)
        var reason = SourceReason(
            for: senders, ranked: choice.ranking, by: SourceRanking(savesBytes: choice.savesBytes),
            size: choice.size)
        if let (peers, server) = choice.outpaced, senders.contains(server.id) {
            (senders, reason) = ([server.id], server.outpacing(peers, for: choice.size))
        }
        let sender = senders.first.map(name) ?? "the source"
        let link = choice.isMetered ? "the link is metered" : "the link has a bandwidth limit"
        switch reason {
        case .noHolder: return ("no_holder", "No reachable peer was known to have it.")
        case .followed:
            // The sender was not known to have it all. If a complete source sent the rest, its download had stopped.
            let rest = senders.dropFirst().first { source in
                source.node == nil || choice.ranking.contains { $0.id == source }
            }
            if let rest {
                return (
                    "partial",
                    "The peer \(sender) had part of it from an unfinished download, and \(name(rest)) sent the rest."
                )
            }
            return (
                "followed",
                "This node followed the download of \(sender), which had not announced it as complete."
            )
        case .onlyHolder:
            let rule = choice.savesBytes ? ", and \(link)" : ""
            return ("only_holder", "The only peer that had it was \(sender)\(rule).")
        case .shared: return ("shared", "Several peers had it and shared the transfer.")
        case .soonest: return ("soonest", "By its measured rate, \(sender) was the soonest holder.")
        case .nearest:
            return ("nearest", "The rate of \(sender) was not measured, and no holder was expected sooner.")
        case .neighbor: return ("neighbor", "The only holder in this zone was \(sender).")
        case .outpaced(let other, let times):
            // A peer that has sent almost nothing gives an arbitrary factor.
            let factor = times > 100 ? "over 100" : times.formatted(decimals: 0)
            return (
                "outpaced",
                "It would arrive \(factor) times sooner from \(sender) than from \(name(other))."
            )
        case .zoneOrder(let other):
            return ("zone_order", "The setting zone_order puts \(sender) before \(name(other)).")
        case .savesBytes(let other):
            return (
                choice.isMetered ? "metered" : "limited",
                "Although \(name(other)) was faster, \(link), so \(sender) came first."
            )
        case .demoted(let other):
            return (
                "failed_recently", "The peer \(name(other)) had failed recently, so \(sender) came first."
            )
        case .fallback(let other):
            return ("fallback", "The first choice was \(name(other)), but \(sender) delivered in its place.")
        }
    }
}

import Bandwidth
import HTTPFront
import PullThrough
import StatusModel

/// The traffic served since startup and its sources, derived from the metrics.
public struct Traffic: Sendable, Codable, Equatable {
    public var bySource: [Share]
    public var connections: Int
    public var requestsInFlight: Int
    public var unverified: Int
    /// The fraction of content responses that needed no upstream, or nil before the first response.
    public var hitRate: Double?
    /// See `WANUsage.savedBytes`.
    public var bytesSaved: Int
    /// The content bytes sent to members of other zones. Nil if there were none.
    public var bytesToOtherZones: Int?
    /// All WAN traffic, in both directions. Release 0.4.0 and earlier do not report it.
    public var linkBytes: Int?
    /// The content bytes received, by source. Older nodes do not report them.
    public var received: [Received]?
    /// The content bytes received over the WAN: from upstreams, a parent and peers in other zones.
    public var lineBytes: Int?
    /// The current bandwidth limit in bytes per second, or nil if there is none.
    public var lineLimit: Int?
    /// How layers crossed the WAN. Older nodes do not report this.
    public var layers: Layers?

    public struct Layers: Sendable, Codable, Equatable {
        /// The number of layers that crossed as deltas, their size, and the size of their deltas.
        public var deltas: Int
        public var layerBytes: Int
        public var deltaBytes: Int
        /// The number of layers that crossed whole, by the metric's reason.
        public var whole: [String: Int]
    }

    public struct Received: Sendable, Codable, Equatable {
        /// The metric's label: `neighbour`, `other_zone`, `parent` or `upstream`.
        public var from: String
        public var bytes: Int
    }

    public struct Share: Sendable, Codable, Equatable {
        public var source: String
        public var answers: Int
        public var bytes: Int
    }

    init(_ metrics: Metrics) {
        bySource = Response.Source.allCases.map {
            Share(
                source: $0.label, answers: metrics.front.hits.value($0), bytes: metrics.front.bytes.value($0))
        }
        connections = metrics.front.connections.value
        requestsInFlight = metrics.front.requestsInFlight.value
        unverified = metrics.content.unverified.value
        let all = metrics.front.hits.total
        hitRate = all == 0 ? nil : Double(all - metrics.front.hits.value(.upstream)) / Double(all)
        let usage = metrics.usage
        let sentToZones = metrics.toOtherZones.total
        bytesToOtherZones = sentToZones > 0 ? sentToZones : nil
        bytesSaved = Int(usage.savedBytes ?? 0)
        linkBytes = Int(usage.linkBytes)
        lineBytes = metrics.received.overWAN
        received = TrafficSource.allCases.map { Received(from: $0.label, bytes: metrics.received.value($0)) }
        let deltas = metrics.deltas
        let whole = WholeLayerReason.allCases.map { ($0.label, deltas.whole.value($0)) }.filter { $0.1 > 0 }
        layers = Layers(
            deltas: deltas.received.value, layerBytes: deltas.layerBytes.value,
            deltaBytes: deltas.deltaBytes.value,
            whole: Dictionary(uniqueKeysWithValues: whole))
        lineLimit = metrics.bandwidth.rate == 0 ? nil : Int(metrics.bandwidth.rate)
    }
}

extension Traffic {
    /// The content bytes served to clients.
    public var servedBytes: Int { bySource.reduce(0) { $0 + $1.bytes } }

    /// Returns a human-readable summary of the WAN traffic, and of the content in it.
    /// - Parameter size: formats a number of bytes.
    public func lineWords(_ size: (Int64) -> String) -> String? {
        guard let lineBytes, let received else { return nil }
        let parts = received.filter { $0.from != TrafficSource.neighbour.label && $0.bytes > 0 }.map {
            "\(size(Int64($0.bytes))) from \($0.from == TrafficSource.otherZone.label ? "other zones" : $0.from)"
        }
        let total = linkBytes.map { size(Int64($0)) } ?? "at least \(size(Int64(lineBytes)))"
        return total + (parts.isEmpty ? "" : " (content: \(parts.joined(separator: ", ")))")
    }

    /// The bytes received from peers in the same zone, or nil if the node does not report them.
    public var neighbourBytes: Int? { received?.first { $0.from == TrafficSource.neighbour.label }?.bytes }
}

extension Metrics {
    /// The traffic and the saving since the node started.
    package var usage: WANUsage {
        WANUsage(
            linkBytes: Int64(bandwidth.link.total), toClients: Int64(front.bytes.total),
            toOtherZones: Int64(toOtherZones.total))
    }
}

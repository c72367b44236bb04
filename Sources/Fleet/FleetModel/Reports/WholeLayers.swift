import FleetProblems
import Problems
import Support

/// The layers of a revision that crossed the WAN whole for one reason, although a base for a delta existed.
package struct WholeLayers: Codable, Sendable, Equatable {
    private static let (reasonLimit, countLimit) = (32, 16)

    /// A value of the label `reason` of `edgenode_layers_whole_total`. A later release may send others.
    package var reason: String
    package var layers: Int
    /// Whether later revisions will cross whole too, unless an operator acts.
    package var lasting: Bool

    package init(reason: String, layers: Int, lasting: Bool) {
        self.reason = reason
        self.layers = layers
        self.lasting = lasting
    }

    /// Groups the reasons of a revision's layers. A fault is lasting once it repeats, and a lack of space at once.
    /// - Parameter earlier: the reasons of the last revision before it that fetched anything.
    package static func grouping(_ reasons: some Sequence<String>, after earlier: [String]) -> [WholeLayers] {
        merging(
            reasons.map { reason in
                let isRepeatedFault = fault(reason) != nil && earlier.contains(reason)
                let isLasting = reason == "no_space" || isRepeatedFault
                return WholeLayers(reason: reason, layers: 1, lasting: isLasting)
            })
    }

    /// Adds up the entries with the same reason, and sorts them.
    static func merging(_ entries: [WholeLayers]) -> [WholeLayers] {
        Dictionary(grouping: entries, by: \.reason).sorted { $0.key < $1.key }.map { reason, same in
            WholeLayers(
                reason: reason, layers: same.reduce(0) { $0 + $1.layers },
                lasting: same.contains(where: \.lasting))
        }
    }

    /// Returns nil for a reason that is a choice of the operator, or a property of the layer or the link.
    private static func fault(_ reason: String, in rollout: String = "") -> Problem? {
        switch reason {
        case "no_space": Problem(.deltasLackSpace, subject: rollout)
        case "no_memory": Problem(.deltasLackMemory, subject: rollout)
        case "unknown_encoder": Problem(.deltasLackEncoder, subject: rollout)
        case "base_unavailable": Problem(.deltasLackBase, subject: rollout)
        case "busy": Problem(.deltasQueueFull, subject: rollout)
        case "failed": Problem(.deltasFailed, subject: rollout)
        default: nil
        }
    }

    /// The problem of a site's node, or nil if the reason is not lasting.
    package func problem(in rollout: String) -> Problem? { lasting ? Self.fault(reason, in: rollout) : nil }

    static func write(_ entries: [WholeLayers], to writer: inout WireWriter) {
        writer.writeNumber(min(entries.count, countLimit))
        for entry in entries.prefix(countLimit) {
            writer.writeTruncated(entry.reason, limit: reasonLimit)
            writer.writeNumber(entry.layers)
            writer.writeNumber(entry.lasting ? 1 : 0)
        }
    }

    /// Returns nil for an empty list.
    static func read(from reader: inout WireReader) throws(WireError) -> [WholeLayers]? {
        var entries: [WholeLayers] = []
        for _ in 0..<(try reader.readCount(limit: countLimit)) {
            let reason = try reader.readText(limit: reasonLimit)
            guard !reason.isEmpty,
                reason.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789_".utf8.contains)
            else { throw .malformed("the report has an invalid reason for whole layers") }
            entries.append(
                WholeLayers(
                    reason: reason, layers: try reader.readCount(limit: 1 << 20),
                    lasting: try reader.readNumber() & 1 != 0))
        }
        return entries.isEmpty ? nil : entries
    }
}

extension RolloutProgress {
    /// For example, `2 layers without a delta (no_space)`. Nil if there are none.
    package var wholeLayersText: String? {
        wholeLayers?.map { "\(pluralize($0.layers, "layer")) without a delta (\($0.reason))" }
            .joined(separator: ", ")
    }
}

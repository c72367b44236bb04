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
        (self.reason, self.layers, self.lasting) = (reason, layers, lasting)
    }

    /// Groups the reasons of a revision's layers. A fault is lasting once it repeats, and a lack of space at once.
    /// - Parameter earlier: the reasons of the last revision before it that fetched anything.
    package static func grouping(_ reasons: some Sequence<String>, after earlier: [String]) -> [WholeLayers] {
        merging(
            reasons.map { reason in
                let isLasting = reason == "no_space" || remedies[reason] != nil && earlier.contains(reason)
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

    /// The reasons that are faults. The others are a choice of the operator, or a property of the layer or the link.
    private static let remedies = [
        "no_space":
            "the disk of this node or of its parent has no room for temporary files; enlarge it, or delete or unpin content there",
        "no_memory":
            "this node or its parent has too little free memory for the deltas; raise its memory limit, or add memory",
        "unknown_encoder": "the layers' compression cannot be reproduced; build the images with gzip",
        "base_unavailable":
            "the parent no longer has the previous release; keep it there until sites have updated",
        "busy":
            "the parent's queue of deltas is full; give this site a login there, or roll out to fewer sites at once",
        "failed": "see the logs of this node and of its parent for the cause",
    ]

    /// The problem of a site's node, or nil if the reason is not lasting.
    package func problem(in rollout: String) -> String? {
        guard lasting else { return nil }
        return "rollout \(rollout) gets whole layers instead of deltas (\(reason))"
            + (Self.remedies[reason].map { ": \($0)" } ?? "")
    }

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

import HostedLog
import Support

/// What a node remembers between retention runs. Its times come from the store's age clock, which never jumps.
package struct RetentionJournal: Codable, Sendable, Equatable {
    /// At `time`, the node's log ended at `position`.
    struct Checkpoint: Codable, Sendable, Equatable {
        var position: UInt64
        var time: Int64
    }

    /// A node that replicates registries. It is remembered because gossip drops nodes that are shut down or long dead.
    package struct Peer: Codable, Sendable, Equatable {
        package var label: String
        package var registries: [String]

        package init(label: String, registries: [String]) {
            (self.label, self.registries) = (label, registries)
        }
    }

    private static let checkpointLimit = 4096

    private var checkpoints: [Checkpoint] = []
    /// For each repository, when each unreferenced name was first seen to be so, by `RetentionGraph.Node.mark`.
    package var unreferenced: [String: [UInt64: Int64]] = [:]
    /// By peer name.
    package var peers: [String: Peer] = [:]
    /// The names of the peers that an operator has declared gone.
    package var forgotten: Set<String> = []

    package init() {}

    /// Notes the end of the log at a time.
    package mutating func addCheckpoint(position: UInt64, at time: Int64) {
        // Positions go back if the log is lost or restored.
        checkpoints.removeAll { $0.position >= position }
        checkpoints.append(Checkpoint(position: position, time: time))
        guard checkpoints.count > Self.checkpointLimit else { return }
        checkpoints = checkpoints.enumerated()
            .filter { $0.offset.isMultiple(of: 2) || $0.offset > Self.checkpointLimit / 2 }.map(\.element)
    }

    /// Returns a time at which the log did not have this position yet, if one is known.
    func time(before position: UInt64) -> Int64? {
        let next = checkpoints.partitioningIndex { $0.position >= position }
        return next > 0 ? checkpoints[next - 1].time : nil
    }
}

extension RetentionGraph.Node {
    /// Identifies one push of one name.
    var mark: UInt64 { Digest(of: "\(key) \(pushed)".utf8).shortID }
}

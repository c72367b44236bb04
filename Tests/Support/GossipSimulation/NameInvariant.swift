import Gossip
import PeerExchange
import Support

import struct FoundationEssentials.Date

/// What a node keeps of a name that may change.
package struct KeptName: Hashable, Sendable {
    package let content: Digest
    package let checked: Date
    package let isFromPeers: Bool

    /// The entry as a node states it that has stored no record.
    var observation: NameObservation {
        NameRecord(AnswerID(content), checked: Int64(checked.seconds) * 1000, isSecondHand: isFromPeers)
            .observation(at: ClockReading(boot: 1, uptime: 0, wall: 0, running: 0))
    }
}

/// Names never move back on others' word, which never takes the place of one's own upstream's, and rests on what the
/// upstream of an honest member has said, no earlier than it is dated.
package struct NameInvariant: Sendable {
    private struct Location: Hashable, Sendable {
        let node: Int
        let name: Int
    }

    private struct Word: Hashable, Sendable {
        let location: Location
        let content: Digest
    }

    /// When each node's own upstream last said each thing, by the clock of that node.
    private var said: [Word: Date] = [:]
    private var kept: [Location: KeptName] = [:]
    /// Names that were taken on others' word.
    package private(set) var believed = 0

    /// A node's own upstream answered it.
    mutating func own(_ kept: KeptName, of name: Int, at node: Int) {
        let location = Location(node: node, name: name)
        let word = Word(location: location, content: kept.content)
        said[word] = max(said[word] ?? .distantPast, kept.checked)
        self.kept[location] = kept
    }

    /// A node keeps what others told it.
    /// - Parameters:
    ///   - honest: the signers whose word that is and who do not lie.
    ///   - wall: what the node's clock says.
    /// - Returns: what is wrong, if anything is.
    mutating func told(
        _ kept: KeptName, of name: Int, at node: Int, by honest: [Int], wall: Date
    ) -> String? {
        believed += 1
        let location = Location(node: node, name: name)
        let before = self.kept.updateValue(kept, forKey: location)
        if let before, !before.isFromPeers {
            return "\(node) gave up what its own upstream had said of name \(name)"
        }
        if let before, before.checked >= kept.checked {
            return "\(node) moved name \(name) from \(before.checked) back to \(kept.checked)"
        }
        if before != nil,
            kept.checked > wall.addingTimeInterval(Double(NameObservation.clockTolerance / 1000))
        {
            return "\(node) believes of name \(name) what is dated \(kept.checked), at \(wall)"
        }
        var latest: Date?
        for signer in honest {
            let word = Word(location: Location(node: signer, name: name), content: kept.content)
            guard let time = said[word] else {
                return "\(node) has name \(name) from \(signer), whose upstream never said so"
            }
            latest = max(latest ?? time, time)
        }
        guard let latest else { return "\(node) has name \(name) from a liar alone" }
        guard latest >= kept.checked else {
            return "\(node) dates name \(name) \(kept.checked), which its upstreams last said at \(latest)"
        }
        return nil
    }

    mutating func lostDisk(_ node: Int) {
        for location in kept.keys where location.node == node { kept[location] = nil }
    }
}

import PeerExchange

/// A peer's statement about a name, as this node received it.
package struct PeerAnswer: Sendable {
    package let peer: PeerName
    /// The peer's name for operators.
    let label: String
    let statement: NameStatement
    /// The statement's observation on this node's clocks.
    let record: NameRecord
    let isNeighbor: Bool
    /// How to make this node trust the peer on its own; nil if it does.
    let remedy: UntrustedHolders.Remedy?

    /// - Parameter sent: this node's clocks when it sent the request.
    package init(
        _ statement: NameStatement, from peer: PeerName, label: String, isNeighbor: Bool,
        remedy: UntrustedHolders.Remedy?, sent: ClockReading
    ) {
        let now = ClockReading(wall: sent.wall)
        (self.statement, self.peer, self.label) = (statement, peer, label)
        (self.isNeighbor, self.remedy) = (isNeighbor, remedy)
        record = NameRecord(statement.observation, at: now, delay: now.uptime - sent.uptime)
    }

    func forRules(at now: ClockReading) -> StatementRules.Statement {
        StatementRules.Statement(
            record.observation(at: now), isTrusted: remedy == nil, isNeighbor: isNeighbor,
            isSecondHand: statement.isSecondHand)
    }
}

/// Which peers to ask for their statements, and how long to wait.
package enum PeerSurvey: Sendable, Equatable {
    /// The node has no answer, so a slow peer is better than none.
    case thorough
    /// The node has an answer that it can serve instead.
    case quick
    /// The upstream has answered, and only an import at a trusted peer can outrank that.
    case trusted
    case only(PeerName)
}

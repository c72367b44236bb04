import Support

/// How a long poll ends. It is the last bytes of the response; earlier ones are heartbeats.
package enum PollResult: Sendable, Equatable {
    /// Nothing has changed. The next poll uses this ticket.
    case unchanged(ticket: [UInt8])
    /// The parent has news, or needs a report for another reason.
    case report
    /// The parent does not know the ticket, or is stopping.
    case unknown

    package static let length = 1 + PollRequest.ticketLength

    package var encoded: [UInt8] {
        switch self {
        case .unchanged(let ticket): [1] + ticket
        case .report: [2] + Array(repeating: 0, count: PollRequest.ticketLength)
        case .unknown: [3] + Array(repeating: 0, count: PollRequest.ticketLength)
        }
    }

    package init(parsing body: [UInt8]) throws(WireError) {
        guard body.count >= Self.length else { throw .malformed("the poll's response is too short") }
        self =
            switch body[body.count - Self.length] {
            case 1: .unchanged(ticket: Array(body.suffix(PollRequest.ticketLength)))
            case 2: .report
            default: .unknown
            }
    }
}

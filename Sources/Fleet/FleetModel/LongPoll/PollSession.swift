import Support

/// The part of a reply that lets a node poll instead of repeating its report.
package struct PollSession: Sendable, Equatable {
    /// Valid for one poll.
    package var ticket: [UInt8]
    /// A hash of everything that the parent has for the site. It is the same for all nodes of a site.
    package var state: UInt64
    /// Changes when the parent's name table may have changed.
    package var configuration: UInt64
    /// Whether a poll can end with a new ticket. A regional parent needs regular reports, which it forwards.
    package var isRenewable = true
    /// Whether the parent tells all other nodes of its head office that the node is online.
    package var isReplicated = false

    package init(ticket: [UInt8], state: UInt64, configuration: UInt64) {
        self.ticket = ticket
        self.state = state
        self.configuration = configuration
    }

    func write(to writer: inout WireWriter) {
        writer.write(ticket)
        writer.write(state)
        writer.write(configuration)
        writer.writeNumber((isRenewable ? 1 : 0) | (isReplicated ? 2 : 0))
    }

    init(from reader: inout WireReader) throws(WireError) {
        ticket = Array(try reader.readBytes(PollRequest.ticketLength))
        state = try reader.read(UInt64.self)
        configuration = try reader.read(UInt64.self)
        let flags = try reader.readNumber()
        isRenewable = flags & 1 != 0
        isReplicated = flags & 2 != 0
    }
}

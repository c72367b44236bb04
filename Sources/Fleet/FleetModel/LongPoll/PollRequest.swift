import Gossip
import Support

/// The long poll with which a node stays online and waits for news (Sources/Fleet/wire-formats.md).
package struct PollRequest: Sendable, Equatable {
    package struct Timing: Sendable, Equatable {
        private static let heartbeatLimit = 600_000
        private static let countLimit = 8192

        /// The longest time for which the response is silent.
        package let heartbeat: Duration
        /// The number of heartbeats, of which the response's head is the first and its end the last.
        package let count: Int

        /// Divides a duration evenly into the fewest heartbeats that leave no longer silence.
        package init(lasting duration: Duration, silence: Duration) {
            count = min(max(1, Int((duration / silence).rounded(.up))), Self.countLimit)
            heartbeat = .milliseconds(max(50, Int(min(duration / count, silence) / .milliseconds(1))))
        }

        fileprivate init?(parsing text: String) {
            let numbers = text.split(separator: ".", maxSplits: 1).map { Int($0) ?? 0 }
            guard numbers.count == 2, (50...Self.heartbeatLimit).contains(numbers[0]),
                (1...Self.countLimit).contains(numbers[1])
            else { return nil }
            heartbeat = .milliseconds(numbers[0])
            count = numbers[1]
        }

        package var duration: Duration { heartbeat * count }
        fileprivate var text: String { "\(Int(heartbeat / .milliseconds(1))).\(count)" }
    }

    package static let path = "/api/v1/fleet/poll"
    package static let ticketLength = 12
    package static let neighborLimit = 256

    package var ticket: [UInt8]
    /// Nil if it is that of the session's previous poll.
    package var timing: Timing?
    /// The processes of the site's other nodes that this one polls for. Nil if they are those of the previous poll.
    package var neighbors: [UInt32]?

    package init(ticket: [UInt8]) { self.ticket = ticket }

    package var query: String {
        "w=\(Base64URL.encode(ticket))" + (timing.map { "&t=\($0.text)" } ?? "")
            + (neighbors.map { "&for=\(Self.text(of: $0))" } ?? "")
    }

    /// - Parameter field: returns the value of a query field.
    package init(field: (String) -> String?) throws(WireError) {
        guard let ticket = field("w").flatMap(Base64URL.decode), ticket.count == Self.ticketLength else {
            throw .malformed("the poll has an invalid ticket")
        }
        self.ticket = ticket
        if let text = field("t") {
            timing = Timing(parsing: text)
            guard timing != nil else { throw .malformed("the poll has an invalid timing") }
        }
        neighbors = try field("for").map(Self.neighbors)
    }

    /// Returns the value of the field `for`, which a report can have too.
    package static func text(of neighbors: [UInt32]) -> String {
        var writer = WireWriter()
        for process in neighbors.prefix(neighborLimit) { writer.write(process) }
        return Base64URL.encode(writer.bytes)
    }

    package static func neighbors(in text: String) throws(WireError) -> [UInt32] {
        if text.isEmpty { return [] }
        guard let bytes = Base64URL.decode(text), bytes.count <= 4 * neighborLimit else {
            throw .malformed("the list of neighbors is invalid")
        }
        var reader = WireReader(bytes)
        var processes: [UInt32] = []
        while !reader.isAtEnd { processes.append(try reader.read(UInt32.self)) }
        return processes
    }
}

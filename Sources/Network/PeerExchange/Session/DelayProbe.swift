package import Bandwidth
package import NIOCore

/// A message that measures the one-way delay of a connection (Sources/Gossip/wire-formats.md). The listening side
/// sends its time among its replies, and the dialing side returns it together with its own.
package struct DelayProbe: Equatable, Sendable {
    /// The call number of these messages. No call has it, so earlier releases discard them.
    package static let call: UInt32 = 0

    /// Microseconds on the clock of the listening side, and on that of the dialing side.
    package var sent: UInt64
    package var received: UInt64?

    package init(sent: UInt64, received: UInt64? = nil) { (self.sent, self.received) = (sent, received) }

    /// Returns nil if the message is too short. Further fields are ignored.
    package init?(parsing message: ByteBuffer) {
        var message = message
        guard let sent = message.readInteger(endianness: .little, as: UInt64.self) else { return nil }
        self.init(sent: sent, received: message.readInteger(endianness: .little))
    }

    package var encoded: ByteBuffer {
        var message = ByteBuffer()
        message.writeInteger(sent, endianness: .little)
        if let received { message.writeInteger(received, endianness: .little) }
        return message
    }

    var message: SessionMessage { SessionMessage(Array(buffer: encoded), call: Self.call, isReply: true) }

    /// Returns the delays of an answer that arrives at `now`, in seconds on the clock of the listening side.
    package func reading(now: Double) -> OneWayDelay.Reading? {
        received.map {
            OneWayDelay.Reading(forward: (Double($0) - Double(sent)) / 1e6, reverse: now - Double($0) / 1e6)
        }
    }
}

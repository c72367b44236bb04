import Gossip

/// Machines on one switch, each with an uplink and a downlink of the same rate, and the clock of their simulation.
///
/// The messages of one connection leave in order. An uplink serves its connections in turn, one slice at a time.
final class SwitchedNetwork {
    typealias Action = () -> Void

    private struct Message {
        var unsent: Int64
        let arrived: Action
        let lost: Action
    }

    private final class Connection {
        let receiver: Int
        var messages: ArraySlice<Message> = []

        init(receiver: Int) { self.receiver = receiver }
    }

    private final class Port {
        var connections: [Int: Connection] = [:]
        /// The connections that have messages, in the order of their turns.
        var waiting: ArraySlice<Connection> = []
        var isSending = false
        var downlinkFree = GossipTime()
        var isOff = false
        var sent: Int64 = 0
    }

    /// The time from one program to another without a queue, which includes both programs' work.
    static let latency = Duration.microseconds(250)
    /// The share of a link's rate that is left by the headers of Ethernet, IP and TCP.
    static let efficiency = 1448.0 / 1514.0
    private static let slice: Int64 = 256 << 10

    private var queue = EventQueue<Action>()
    private let ports: [Port]
    private let nanosecondsPerByte: Double

    /// - Parameter rate: in bits per second.
    init(count: Int, rate: Double) {
        ports = (0..<count).map { _ in Port() }
        nanosecondsPerByte = 8e9 / (rate * Self.efficiency)
    }

    var now: GossipTime { GossipTime(nanoseconds: queue.now) }

    func after(_ delay: Duration, _ action: @escaping Action) {
        queue.push(action, at: (now + delay).nanoseconds)
    }

    /// Runs the next event. Returns false if there is none before the limit.
    func step(until limit: GossipTime) -> Bool {
        guard let action = queue.pop(until: limit.nanoseconds) else { return false }
        action()
        return true
    }

    func sent(by machine: Int) -> Int64 { ports[machine].sent }

    func isOff(_ machine: Int) -> Bool { ports[machine].isOff }

    /// Switches a machine off. Its peers get no notice.
    func switchOff(_ machine: Int) {
        ports[machine].isOff = true
        while let connection = ports[machine].waiting.popFirst() {
            while let message = connection.messages.popFirst() { message.lost() }
        }
    }

    /// - Parameter lost: is called instead of `arrived` if the sender is switched off.
    func send(
        _ count: Int64, from sender: Int, to receiver: Int, lost: @escaping Action, arrived: @escaping Action
    ) {
        let port = ports[sender]
        guard !port.isOff else { return lost() }
        let connection = port.connections[receiver] ?? Connection(receiver: receiver)
        port.connections[receiver] = connection
        if connection.messages.isEmpty { port.waiting.append(connection) }
        connection.messages.append(Message(unsent: count, arrived: arrived, lost: lost))
        if !port.isSending { sendSlice(port) }
    }

    private func sendSlice(_ port: Port) {
        port.isSending = !port.waiting.isEmpty
        guard let connection = port.waiting.popFirst() else { return }
        let count = min(Self.slice, connection.messages[connection.messages.startIndex].unsent)
        let time = Duration.nanoseconds(Int64(Double(count) * nanosecondsPerByte))
        let receiver = ports[connection.receiver]
        receiver.downlinkFree = max(receiver.downlinkFree, now) + time
        port.sent += count
        connection.messages[connection.messages.startIndex].unsent -= count
        if connection.messages[connection.messages.startIndex].unsent == 0 {
            after(receiver.downlinkFree - now + Self.latency, connection.messages.removeFirst().arrived)
        }
        if !connection.messages.isEmpty { port.waiting.append(connection) }
        after(time) { [unowned self] in sendSlice(port) }
    }
}

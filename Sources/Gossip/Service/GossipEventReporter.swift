import Logging
import Synchronization

/// Reports membership events to the log and to observers.
final class GossipEventReporter: Sendable {
    private let handlers = Mutex<[@Sendable (GossipEvent) -> Void]>([])
    private let refusals = Mutex(RejectedNodeLog())
    /// When each recurring warning was last logged.
    private let warned = Mutex<[GossipEvent: GossipTime]>([:])
    private let logger: Logger

    init(logger: Logger) { self.logger = logger }

    var refused: [RejectedNode] { refusals.withLock { $0.refused } }

    func observe(_ handler: @escaping @Sendable (GossipEvent) -> Void) {
        handlers.withLock { $0.append(handler) }
    }

    /// - Parameter members: supplies the member's name and zone for the log entry.
    func report(_ event: GossipEvent, at now: GossipTime, members: () -> [MemberView]) {
        refusals.withLock { $0.note(event) }
        switch event {
        case .alarm: logger.critical("\(event)")
        case .refused, .expires, .misaddressed: warn(of: event, at: now)
        case .seedFailed: logger.warning("\(event)")
        case .died(let node), .joined(let node), .left(let node), .returned(let node), .roles(let node, _):
            let member = members().first { $0.node == node }
            logger.notice("\(event)", metadata: member.map(Self.names(of:)) ?? [:])
        case .revoked, .certified: logger.notice("\(event)")
        case .forgotten: logger.info("\(event)")
        case .suspected, .inventoryChanged: logger.debug("\(event)")
        }
        for handler in handlers.withLock({ $0 }) { handler(event) }
    }

    private static func names(of member: MemberView) -> Logger.Metadata {
        ["name": "\(member.name ?? "")", "zone": "\(member.zone)"].filter { $0.value != "" }
    }

    /// Logs a warning about a lasting condition at most once an hour.
    private func warn(of event: GossipEvent, at now: GossipTime) {
        let isNew = warned.withLock { warned in
            if let last = warned[event], now - last < .seconds(3600) { return false }
            if warned.count >= 256 { warned.removeAll() }
            warned[event] = now
            return true
        }
        if isNew { logger.warning("\(event)") }
    }
}

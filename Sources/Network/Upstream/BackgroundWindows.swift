import Bandwidth
import NIOCore
import Synchronization

/// The receive windows of background transfers, one for each server. During long transfers, this class
/// reads the server's clock, which tells the window in which direction other traffic flows.
final class BackgroundWindows: Sendable {
    enum ClockReply: Sendable {
        /// The server's clock in seconds.
        case time(Double)
        /// The server does not tell its time.
        case unsupported
        case failed
    }

    /// Reads the clock of the server that a request went to.
    typealias ClockReader = @Sendable (TrackedRequest) async -> ClockReply

    private struct Entry {
        var window: BackgroundWindow
        /// The task that reads the clock. It remains here if the server does not tell its time.
        var reader: Task<Void, Never>?
    }

    private struct State {
        var entries: [SocketAddress: Entry] = [:]
        var readClock: ClockReader?
    }

    private let state = Mutex(State())
    private let start = ContinuousClock.now

    private var now: Double { (ContinuousClock.now - start) / .seconds(1) }

    /// Sets the function that reads a server's clock. Nil stops all readings.
    func setClockReader(_ readClock: ClockReader?) {
        let readers = state.withLock { state in
            state.readClock = readClock
            return state.entries.values.compactMap(\.reader)
        }
        for reader in readers { reader.cancel() }
    }

    /// Records a sample of a background transfer from `server`, and returns its receive window in bytes.
    /// - Parameters:
    ///   - nodeRequest: The transfer's request if the server is a node. Other servers are not asked for their time.
    ///   - base: The lowest round trip of the transfer's connection in seconds.
    func update(
        _ sample: BackgroundWindow.Sample, from server: SocketAddress, nodeRequest: TrackedRequest?,
        base: Double
    ) -> Int {
        state.withLock { state in
            let now = now
            if state.entries[server]?.window.isExpired(now: now) != false {
                state.entries = state.entries.filter { !$0.value.window.isExpired(now: now) }
            }
            var entry =
                state.entries.removeValue(forKey: server)
                ?? Entry(window: BackgroundWindow(.receiving, base: base, now: now))
            let size = entry.window.update(sample, now: now)
            if entry.reader == nil, let nodeRequest, let read = state.readClock,
                entry.window.readingInterval(now: now) != nil
            {
                // The task is detached so that its requests do not count as background transfers.
                entry.reader = Task.detached { await self.follow(server, of: nodeRequest, with: read) }
            }
            state.entries[server] = entry
            return size
        }
    }

    /// Reads the clock for as long as the window asks for it.
    private func follow(_ server: SocketAddress, of request: TrackedRequest, with read: ClockReader) async {
        while !Task.isCancelled {
            let sent = now
            let reply = await read(request)
            let received = now
            if case .unsupported = reply { return }
            if case .time(let time) = reply {
                let reading = OneWayDelay.Reading(forward: received - time, reverse: time - sent)
                state.withLock { $0.entries[server]?.window.record(reading, now: received) }
            } else {
                try? await Task.sleep(for: .seconds(5))
            }
            // A request that follows a response at once would keep its place in the bursts of the transfer.
            try? await Task.sleep(for: .seconds(Double.random(in: 0...0.5) * min(received - sent, 1)))
            // The interval shrinks as soon as other traffic appears.
            while !Task.isCancelled {
                let interval: Double? = state.withLock { state in
                    let interval = state.entries[server]?.window.readingInterval(now: now)
                    if interval == nil { state.entries[server]?.reader = nil }
                    return interval
                }
                guard let interval else { return }
                guard now < sent + interval else { break }
                try? await Task.sleep(for: .seconds(min(0.2, max(0, sent + interval - now))))
            }
        }
    }
}

import Support

/// The destination of a `LineWriter`. Its calls never overlap.
package protocol LineSink: Sendable {
    /// Writes whole lines in order, each with its line feed. `lost` is the number of lines dropped just
    /// before them because the queue was full.
    func write(_ lines: [UInt8], lost: Int)
}

/// Accepts lines from any thread without blocking on I/O, and writes them on a dedicated thread.
///
/// The queue is bounded. Lines that arrive while it is full are dropped and counted, so that a stuck terminal
/// or disk costs log lines, never requests.
package final class LineWriter: Sendable {
    private struct Queue {
        /// Whether to write without delay, because a flush is waiting or the queue is filling up.
        var isUrgent = false
        var lines: [UInt8] = []
        var count = 0
        var lost = 0
        var appended = 0
        var written = 0
        var isClosed = false
        var isDone = false
    }

    /// A buffer up to this size is reused for the next batch.
    private static let keptBytes = 1 << 20

    private let queue: Monitor<Queue>
    private let limit: Int
    /// Set if the system could not start a thread. Callers then write their own lines.
    private let directSink: (any LineSink)?

    /// - Parameters:
    ///   - limit: the maximum number of queued lines.
    ///   - gather: how long the first line waits for more, so that lines are written in batches.
    package init(name: String, limit: Int = 16_384, gather: Duration = .zero, sink: any LineSink) {
        let queue = Monitor(Queue())
        let thread = try? Thread(name: name) {
            Self.run(queue, gather: UInt64(gather / .nanoseconds(1)), sink)
        }
        thread?.detach()
        (self.queue, self.limit) = (queue, limit)
        directSink = thread == nil ? sink : nil
    }

    /// - Parameter line: a line including its line feed.
    package func append(_ line: [UInt8]) {
        if let directSink { return queue.update { if !$0.isClosed { directSink.write(line, lost: 0) } } }
        let wakesWriter = queue.update(waking: .none) { queue in
            guard !queue.isClosed, queue.count < limit else {
                queue.lost += 1
                return false
            }
            // Copy the line so that the thread that allocated it also frees it. Freeing on another thread is
            // slower.
            queue.lines += line
            queue.count += 1
            queue.appended += 1
            if queue.count == limit / 2 { queue.isUrgent = true }
            return queue.count == 1 || queue.count == limit / 2
        }
        if wakesWriter { queue.update(waking: .all) { _ in } }
    }

    /// Blocks until all previously appended lines are written. Do not call it on an event loop or in a task.
    package func flush(within timeout: Duration? = nil) {
        let deadline = timeout.map { monotonicNanoseconds() + UInt64($0 / .nanoseconds(1)) }
        let goal = queue.update(waking: .all) {
            $0.isUrgent = true
            return $0.appended
        }
        queue.wait {
            $0.written >= goal || monotonicNanoseconds() >= deadline ?? .max ? .done(()) : .until(deadline)
        }
    }

    /// Writes the queued lines and stops the thread. Later lines are dropped.
    package func close() {
        queue.update(waking: .all) { $0.isClosed = true }
        queue.wait { $0.isDone || directSink != nil ? .done(()) : .until(nil) }
    }

    /// - Parameter gather: in nanoseconds.
    private static func run(_ queue: Monitor<Queue>, gather: UInt64, _ sink: any LineSink) {
        var lines: [UInt8] = []
        while true {
            queue.wait { $0.count > 0 || $0.isClosed ? .done(()) : .until(nil) }
            let deadline = monotonicNanoseconds() + gather
            let (count, lost): (Int, Int) = queue.wait { queue in
                guard queue.isClosed || queue.isUrgent || monotonicNanoseconds() >= deadline else {
                    return .until(deadline)
                }
                defer { (queue.count, queue.lost, queue.isUrgent) = (0, 0, false) }
                swap(&queue.lines, &lines)
                return .done((queue.count, queue.lost))
            }
            if count == 0, lost == 0 { break }
            sink.write(lines, lost: lost)
            lines.removeAll(keepingCapacity: lines.count <= keptBytes)
            queue.update(waking: .all) { $0.written += count }
        }
        queue.update(waking: .all) { $0.isDone = true }
    }
}

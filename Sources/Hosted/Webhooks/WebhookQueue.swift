import DequeModule
import HostingProblems
import Logging
import Problems
import Support
import Synchronization

/// The undelivered events of one endpoint, in order. If the disk fails, they are kept in memory.
final class WebhookQueue: Sendable {
    /// The one thread that changes queues and their files, so changes need no further lock.
    private static let thread = Result { try BlockingPool(name: "webhooks", threads: 1) }
    /// The file is compacted once it has this many removed events, and more of them than queued ones.
    private static let compactionThreshold = 256

    private struct Memory {
        var messages = Deque<WebhookMessage>()
        var dropped = 0
        /// Fulfilled and replaced when events are added.
        var arrival = OneShot<Void>()
    }

    private struct Disk {
        var isLoaded = false
        /// Whether the file is known to match the memory and to end with a complete line.
        var isAppendable = false
        var removed = 0
    }

    let problems: WebhookProblems
    private let file: QueueFile
    private let logger: Logger
    private let memory = Mutex(Memory())
    /// Locked only on `thread`.
    private let disk = Mutex(Disk())

    init(_ file: QueueFile, logger: Logger) {
        self.file = file
        self.logger = logger
        problems = WebhookProblems(ofEndpoint: file.name, logger: logger)
    }

    /// The number of queued events, and of those dropped since the start.
    var counts: (queued: Int, dropped: Int) { memory.withLock { ($0.messages.count, $0.dropped) } }

    /// Reads the file unless that has been done, and saves the events that the disk refused earlier.
    func refresh() async { await change(adding: []) }

    /// Returns once the events are on disk, or an alarm says that they are not.
    func add(_ messages: [WebhookMessage], limit: Int) async { await change(adding: messages, limit: limit) }

    func remove(_ message: WebhookMessage) async { await change(adding: [], delivered: message) }

    /// Waits for an event, and returns the oldest without removing it.
    /// - Throws: `CancellationError`.
    func first() async throws -> WebhookMessage {
        while true {
            let (first, arrival) = memory.withLock { ($0.messages.first, $0.arrival) }
            if let first { return first }
            try await arrival.value()
        }
    }

    private func change(adding added: [WebhookMessage], limit: Int = .max, delivered: WebhookMessage? = nil)
        async
    {
        do {
            try await Self.thread.get().run { [self] in
                disk.withLock { apply(adding: added, limit: limit, delivered: delivered, &$0) }
            }
        } catch {
            logger.problems.record(Problem(.webhookEventLost, ["reason": "\(error)"]))
        }
    }

    private func apply(
        adding added: [WebhookMessage], limit: Int, delivered: WebhookMessage?, _ disk: inout Disk
    ) {
        if !disk.isLoaded { load(&disk) }
        let (removed, dropped, count) = memory.withLock { memory in
            var removed: [WebhookMessage] = []
            // The event may have been dropped while it was being delivered.
            if let delivered, memory.messages.first == delivered {
                removed.append(memory.messages.removeFirst())
            }
            memory.messages.append(contentsOf: added)
            let excess = max(0, memory.messages.count - limit)
            removed += memory.messages.prefix(excess)
            memory.messages.removeFirst(excess)
            memory.dropped += excess
            return (removed, excess, memory.messages.count)
        }
        if dropped > 0 {
            problems.update {
                $0.overflow = Problem(.webhookQueueFull, subject: file.name, ["limit": "\(limit)"])
            }
        } else if count == 0 {
            problems.update { $0.overflow = nil }
        }
        // A file that could not be read must not be overwritten.
        if disk.isLoaded { save(added, removed, count: count, &disk) }
        memory.withLock { exchange(&$0.arrival, with: OneShot()) }.fulfil(())
    }

    private func load(_ disk: inout Disk) {
        do {
            let (messages, corrupt) = try file.read()
            memory.withLock { memory in
                memory.messages.prepend(contentsOf: messages)
                memory.dropped += corrupt
            }
            if corrupt > 0 {
                logger.problems.record(
                    Problem(
                        .webhookQueueCorrupt, subject: file.name, ["file": file.path, "count": "\(corrupt)"]))
            }
            disk.isLoaded = true
        } catch {
            report(error)
        }
    }

    private func save(_ added: [WebhookMessage], _ removed: [WebhookMessage], count: Int, _ disk: inout Disk)
    {
        disk.removed += removed.count
        if disk.isAppendable {
            disk.isAppendable = (try? file.append(adding: added, removing: removed)) != nil
            if disk.isAppendable, disk.removed < max(Self.compactionThreshold, count) { return }
        }
        do {
            try file.replace(with: memory.withLock { $0.messages })
            disk.isAppendable = true
            disk.removed = 0
            problems.update { $0.storage = nil }
        } catch {
            // A compaction that fails loses nothing.
            if !disk.isAppendable { report(error) }
        }
    }

    private func report(_ error: QueueFile.Failure) {
        let problem = Problem(.webhookQueueUnwritable, subject: file.name, ["reason": "\(error)"])
        problems.update { $0.storage = problem }
    }
}

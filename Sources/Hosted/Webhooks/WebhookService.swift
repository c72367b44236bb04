import HostedLog
import HostingProblems
import Logging
import Problems
import StatusReport
import Synchronization
import Upstream

import struct FoundationEssentials.Date

/// Tells the configured endpoints about the changes to hosted content that were made at this node
/// (docs/hosting/hosting.md). It lasts across configuration reloads.
///
/// Only the process that has the store open may use the queue files.
package final class WebhookService: Sendable {
    private struct State {
        var endpoints: [WebhookEndpoint] = []
        /// By name. Those of removed endpoints stay, so that a file never has two queues.
        var senders: [String: WebhookSender] = [:]
    }

    private let directory: String
    private let node: String?
    private let logger: Logger
    private let state = Mutex(State())

    /// - Parameters:
    ///   - directory: contains the queue files. It is created when it is needed.
    ///   - node: the name of this node in events.
    package init(_ endpoints: [WebhookEndpoint], directory: String, node: String?, logger: Logger) {
        (self.directory, self.node, self.logger) = (directory, node, logger)
        configure(endpoints)
    }

    /// Sets the endpoints for new events. The queue of a removed endpoint is kept, in case it returns.
    package func configure(_ endpoints: [WebhookEndpoint]) {
        let removed = state.withLock { state in
            for name in endpoints.map(\.name) where state.senders[name] == nil {
                state.senders[name] = WebhookSender(
                    QueueFile(directory: directory, name: name), logger: logger)
            }
            for (name, sender) in state.senders {
                sender.queue.problems.update { $0.isConfigured = endpoints.contains { $0.name == name } }
            }
            defer { state.endpoints = endpoints }
            return state.endpoints.filter { last in !endpoints.contains { $0.name == last.name } }
                .compactMap { state.senders[$0.name]?.counts }
        }
        for counts in removed where counts.queued > 0 {
            logger.warning(
                "the webhook \(counts.name) was removed with undelivered events (\(counts.queued)); they are sent if it is added again"
            )
        }
    }

    private var active: [(endpoint: WebhookEndpoint, sender: WebhookSender)] {
        state.withLock { state in
            state.endpoints.compactMap { endpoint in state.senders[endpoint.name].map { (endpoint, $0) } }
        }
    }

    package var counts: [WebhookMetricsFamily.Counts] { active.map(\.sender.counts) }

    /// Queues the events for the changes of one operation. It waits for the disk, but never for an endpoint.
    package func record(_ changes: [HostedChange], by user: String?) async {
        let (active, now) = (active, Date())
        guard !active.isEmpty else { return }
        var messages: [(event: WebhookEvent, message: WebhookMessage)] = []
        for var event in WebhookEvent.events(for: changes) {
            (event.details.node, event.details.user) = (node, user)
            do { messages.append((event, try event.message(at: now))) } catch {
                logger.problems.record(Problem(.webhookEventLost, ["reason": "\(error)"]))
            }
        }
        for (endpoint, sender) in active {
            let wanted = messages.filter { endpoint.wants($0.event) }.map(\.message)
            if !wanted.isEmpty { await sender.queue.add(wanted, limit: endpoint.maxQueued) }
        }
    }

    /// Delivers events until the task is cancelled. Calls must not overlap.
    /// - Parameter endpoints: those of one configuration, with their secrets by name.
    package func run(
        _ endpoints: [WebhookEndpoint], secrets: [String: WebhookSecret], client: HTTPUpstreamClient
    ) async {
        await withDiscardingTaskGroup { tasks in
            for endpoint in endpoints {
                guard let sender = state.withLock({ $0.senders[endpoint.name] }),
                    let secret = secrets[endpoint.name]
                else { continue }
                tasks.addTask { await sender.run(endpoint, secret: secret, client: client) }
            }
        }
    }
}

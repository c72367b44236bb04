import HostingProblems
import Logging
import Problems
import StatusReport
import Support
import Synchronization
import Upstream

import struct FoundationEssentials.Date

/// Delivers the queue of one endpoint: one event at a time, each until the endpoint accepts it. It lasts across
/// configuration reloads.
final class WebhookSender: Sendable {
    /// A series of failed attempts.
    private struct Outage {
        let start = ContinuousClock.now
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(60))
        var nextAttempt = ContinuousClock.now
    }

    private struct State {
        var delivered = 0
        var failures = 0
        var outage: Outage?
        var settings: (WebhookEndpoint, WebhookSecret)?
    }

    let queue: WebhookQueue
    private let name: String
    private let logger: Logger
    private let state = Mutex(State())

    init(_ file: QueueFile, logger: Logger) {
        (queue, name, self.logger) = (WebhookQueue(file, logger: logger), file.name, logger)
    }

    var counts: WebhookMetricsFamily.Counts {
        let (queued, dropped) = queue.counts
        return state.withLock { state in
            WebhookMetricsFamily.Counts(
                name: name, queued: queued, delivered: state.delivered, failures: state.failures,
                dropped: dropped,
                failingSeconds: state.outage.map { Int((ContinuousClock.now - $0.start).components.seconds) }
                    ?? 0)
        }
    }

    /// Nil unless the last attempt failed.
    private var timeUntilRetry: Duration? { state.withLock { $0.outage.map { $0.nextAttempt - .now } } }

    /// Delivers events until the task is cancelled.
    func run(_ endpoint: WebhookEndpoint, secret: WebhookSecret, client: HTTPUpstreamClient) async {
        state.withLock { state in
            // Changed settings may be the fix, so they are tried at once.
            if let last = state.settings, last != (endpoint, secret) { state.outage?.nextAttempt = .now }
            state.settings = (endpoint, secret)
        }
        await queue.refresh()
        await PeriodicTask.run(after: timeUntilRetry) {
            while !Task.isCancelled, let message = try? await queue.first() {
                if let reason = await attempt(message, endpoint, secret, client) {
                    guard !Task.isCancelled else { return nil }
                    noteFailure(reason, of: endpoint)
                    await queue.refresh()
                    return timeUntilRetry
                }
                await queue.remove(message)
                noteDelivery()
            }
            return nil
        }
    }

    /// - Returns: the reason for the failure, or nil if the endpoint accepted the event.
    private func attempt(
        _ message: WebhookMessage, _ endpoint: WebhookEndpoint, _ secret: WebhookSecret,
        _ client: HTTPUpstreamClient
    ) async -> String? {
        let timestamp = Int64(Date().timeIntervalSince1970)
        let headers = [
            ("Content-Type", "application/json"), ("webhook-id", message.id),
            ("webhook-timestamp", "\(timestamp)"),
            ("webhook-signature", secret.signature(of: message, timestamp: timestamp)),
        ]
        do {
            let status = try await client.post(
                message.body, to: endpoint.url, headers: headers, timeout: endpoint.timeout)
            if (200...299).contains(status) { return nil }
            return "\(endpoint.url.origin.authority) responded with \(status)"
                + ((300...399).contains(status) ? ", and redirects are not followed" : "")
        } catch {
            return error.description
        }
    }

    private func noteFailure(_ reason: String, of endpoint: WebhookEndpoint) {
        let (isFirst, isLasting) = state.withLock { state in
            let isFirst = state.outage == nil
            var outage = state.outage ?? Outage()
            outage.nextAttempt = .now + outage.backoff.next()
            state.outage = outage
            state.failures += 1
            return (isFirst, ContinuousClock.now >= outage.start + endpoint.alarmAfter)
        }
        guard isLasting else {
            return logger.log(
                level: isFirst ? .warning : .debug,
                "delivery to the webhook \(name) failed and will be retried: \(reason)")
        }
        let problem = Problem(
            .webhookFailing, subject: name, ["reason": reason, "queued": "\(queue.counts.queued)"])
        queue.problems.update { $0.delivery = problem }
    }

    private func noteDelivery() {
        let outage = state.withLock { state in
            state.delivered += 1
            return state.outage.take()
        }
        queue.problems.update { $0.delivery = nil }
        if outage != nil { logger.notice("the webhook \(name) accepts events again") }
    }
}

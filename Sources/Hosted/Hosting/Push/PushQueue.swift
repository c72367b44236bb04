import ChunkStore
import DeltaTransfer
import Logging
import OCI
import OCIClient
import Problems
import PullThrough
import RegistryCore
import StatusReport
import Support
import Synchronization
import Upstream

import struct FoundationEssentials.Date

/// Delivers queued pushes to their upstream registries, in order within each repository, and retries while a
/// registry is unreachable.
package final class PushQueue: Sendable {
    enum Outcome: Sendable {
        case delivered
        case refused(RegistryError)
        /// The push stays queued for later delivery.
        case kept
    }

    /// How long a pushing client waits for the registry's response.
    private static let timeout = Duration.seconds(25)
    /// The delay before a rejected push is retried, in case the cause has been fixed.
    private static let refusedBackoff = Duration.seconds(900)
    /// After this many failures of a responding registry, a push counts as rejected.
    private static let attempts = 10
    /// How long a reload may take to start the next run.
    private static let handover = Duration.seconds(3)
    /// How often a lost upload starts again before the waiting client gets an error.
    private static let uploadRestarts = 3
    /// The interval at which the store is scanned for pushes that were added in another way.
    private static let longestWait = Duration.seconds(60)

    /// A push whose client is waiting for the registry's response.
    struct Waiting: Sendable {
        let push: PendingPush
        fileprivate let outcome: OneShot<Outcome>
    }

    private typealias Slot = PushSlots.Slot

    package let source: any RegistrySource
    package let connection: @Sendable (RegistryHost) -> RegistryConnection?
    private let coordinator: FetchCoordinator
    package let logins: PushCredentialStore
    private let audit: any AuditLog
    private let logger: Logger
    private let backlog: PushBacklog
    private let deltas: DeltaService?
    /// For timeouts and backoff. Stored timestamps come from `coordinator.clock`.
    private let clock: any MonotonicClock

    private var store: ChunkStore { coordinator.store }

    package init(
        source: any RegistrySource, connection: @escaping @Sendable (RegistryHost) -> RegistryConnection?,
        coordinator: FetchCoordinator, logins: PushCredentialStore, backlog: PushBacklog = PushBacklog(),
        deltas: DeltaService? = nil, audit: any AuditLog,
        clock: any MonotonicClock = ContinuousClock(), logger: Logger
    ) {
        self.deltas = deltas
        (self.source, self.connection, self.coordinator, self.logins) = (
            source, connection, coordinator, logins
        )
        (self.backlog, self.audit, self.logger) = (backlog, audit, logger)
        self.clock = clock
    }

    /// Loads the pushes left by earlier runs and other configurations.
    private func load(again: Bool = false) async throws {
        if !again, backlog.slots.withLock({ $0.isLoaded }) { return }
        try await backlog.loading.locked {
            if !again, backlog.slots.withLock({ $0.isLoaded }) { return }
            let found = try await store.references(prefix: PendingPush.prefix).compactMap { PendingPush($0) }
            let new = backlog.slots.withLock { state in found.filter { !state.contains($0) } }
            var blobs: [Digest: Set<Digest>] = [:]
            for digest in Set(new.map(\.digest)) {
                // The delivery reports an unreadable manifest.
                blobs[digest] = try? await store.listed(by: digest)
            }
            backlog.slots.withLock { state in
                for push in new { state.insert(push, blobs: blobs[push.digest], at: clock.now) }
            }
            // After a crash, the tags under which local clients pull the image may be missing.
            for push in new { try await show(push) }
            backlog.slots.withLock { $0.isLoaded = true }
        }
    }

    /// Points the local tag to the pushed manifest, unless a later push of the tag is queued.
    package func show(_ push: PendingPush) async throws {
        guard case .tag(let tag) = push.reference else { return }
        if backlog.slots.withLock({ $0.latest(push.target)?.push.overtakes(push) == true }) { return }
        let link = push.repository.referenceName(of: push.digest)
        guard var reference = try await store.reference(link) else { return }
        reference.name = push.repository.referenceName(of: tag)
        let now = coordinator.clock.now
        (reference.learned, reference.checked, reference.verified) = (now, now, .notApplicable)
        try await coordinator.setPushed(reference)
    }

    /// Returns whether a tag has an undelivered push, in which case the registry need not be queried.
    package func isWaiting(_ name: ReferenceName) async -> Bool { await latest(name) != nil }

    /// The last queued push of a tag or digest.
    package func latest(_ name: ReferenceName) async -> (digest: Digest, isRefused: Bool)? {
        do { try await load() } catch {
            logger.error("failed to read the push queue: \(error)")
        }
        return backlog.slots.withLock { $0.latest(name) }.map { ($0.push.digest, $0.refusal != nil) }
    }

    /// Returns a number for the next push that is greater than all earlier ones.
    func nextNumber() async throws -> Int64 {
        try await load()
        let now = coordinator.clock.now.milliseconds
        return backlog.slots.withLock { $0.nextNumber(now: now) }
    }

    /// Appends newly stored pushes to the queue. Call it before storing another push to the same repository,
    /// because pushes are delivered in this order.
    /// - Parameter blobs: the digests that the pushed manifest lists.
    func add(_ references: [Reference], blobs: Set<Digest>) -> [Waiting] {
        let pushes = references.compactMap { PendingPush($0) }
        let waiting = backlog.slots.withLock { state in
            pushes.map { Waiting(push: $0, outcome: state.watch($0, blobs: blobs, at: clock.now)) }
        }
        wakeUp()
        return waiting
    }

    /// Waits a limited time for the registry's response.
    /// - Returns: the first rejection, if there is one. The other pushes are then dropped.
    func deliver(_ waiting: [Waiting]) async -> Outcome {
        let (pushes, outcomes) = (waiting.map(\.push), waiting.map(\.outcome))
        let end = clock.now + Self.timeout
        var last = Outcome.delivered
        for outcome in outcomes {
            last = (try? await outcome.value(until: end, clock: clock)) ?? .kept
            guard case .delivered = last else { break }
        }
        backlog.slots.withLock { state in
            for push in pushes { state.unwatch(push, at: clock.now) }
        }
        // A rejection may have arrived at the last moment.
        for outcome in outcomes { if case .refused = outcome.current { last = outcome.current ?? last } }
        if case .refused = last { for push in pushes { await drop(push) } }
        return last
    }

    private func drop(_ push: PendingPush) async {
        defer { reportProblems() }
        do {
            // A concurrent scan of the store would otherwise queue the push again.
            let removal = try await backlog.loading.locked {
                let removal = backlog.slots.withLock { $0.drop(push, at: clock.now) }
                try await store.removeReference(push.name)
                return removal
            }
            forgetUploads(ifNothingIsQueuedFor: push.repository)
            if removal.hasUnusedLogin { try await logins.tidy(store) }
        } catch {
            logger.error(
                "push of \(push.description) was rejected and will be retried after a restart: \(error)")
        }
    }

    private func noteCancelled(_ registry: RegistryHost) async {
        updateMetrics(registry)
        reportProblems()
        do { try await logins.tidy(store) } catch {
            logger.error("failed to delete the credentials of a cancelled push: \(error)")
        }
    }

    private func forgetUploads(ifNothingIsQueuedFor repository: Repository) {
        backlog.slots.withLock { state in
            if !state.hasPushes(to: repository) { backlog.uploads.removeAll(in: repository) }
        }
    }

    /// Updates the push metrics of a registry.
    private func updateMetrics(_ registry: RegistryHost, delivered: Int = 0) {
        let counts = backlog.slots.withLock { $0.counts[registry] } ?? PushSlots.Counts()
        connection(registry)?.metrics.notePushes(
            waiting: counts.waiting, refused: counts.refused, delivered: delivered)
    }

    /// The lock keeps an older list from replacing a newer one.
    private func reportProblems() {
        backlog.slots.withLock { logger.problems.set($0.problems, for: .node("push queue")) }
    }

    private func wakeUp() { backlog.slots.withLock { $0.wakeSignal }.fulfil(()) }

    // MARK: work

    /// Delivers pushes until the task is cancelled.
    package func run() async {
        let afterCancel: @Sendable (RegistryHost) async -> Void = { [weak self] in
            await self?.noteCancelled($0)
        }
        backlog.handlers.withLock { $0.afterCancel = afterCancel }
        let number = backlog.slots.withLock { $0.beginRun(at: clock.now) }
        await withDiscardingTaskGroup { group in
            var (isFirst, nextSweep) = (true, clock.now)
            while !Task.isCancelled {
                do { try await load(again: !isFirst) } catch {
                    logger.error("failed to read the push queue: \(error)")
                }
                isFirst = false
                if nextSweep <= clock.now {
                    nextSweep = clock.now + .seconds(86_400)
                    await sweep(after: UploadSessions.lifetime)
                }
                let looked = clock.now
                while !Task.isCancelled, looked.duration(to: clock.now) < Self.longestWait {
                    let (now, (repositories, next, wakeSignal)) = backlog.slots.withLock { state in
                        let now = clock.now
                        return (now, state.takeDue(at: now))
                    }
                    for repository in repositories { group.addTask { await self.work(on: repository) } }
                    let left = next.map { $0 - now } ?? Self.longestWait
                    let pause = min(max(left, .milliseconds(10)), Self.longestWait)
                    _ = try? await wakeSignal.value(until: now + pause, clock: clock)
                }
            }
        }
        // After a reload the next run answers the waiting clients. If the node is stopping, they need not wait for that.
        Task { [backlog, clock] in
            try? await clock.sleep(until: clock.now + Self.handover, tolerance: nil)
            let abandoned = backlog.slots.withLock { $0.runs == number ? $0.outcomes : [] }
            for outcome in abandoned { outcome.fulfil(.kept) }
        }
    }

    private func work(on repository: Repository) async {
        var isUnreachable = false
        while !isUnreachable, !Task.isCancelled,
            let slot = backlog.slots.withLock({ $0.next(of: repository, at: clock.now) })
        {
            guard let connection = connection(repository.registry) else {
                handleRefusal(
                    slot, RegistryError(.notFound, .nameUnknown, "\(repository.registry) is not configured"))
                continue
            }
            var identity = UpstreamIdentity.node
            if let key = slot.push.login {
                guard let credential = await logins.credential(key) else {
                    handleRefusal(
                        slot,
                        .denied(
                            "the credentials of the client that pushed the image are no longer available; push it again"
                        ))
                    continue
                }
                identity = .client(credential)
            }
            let push = ImagePush(
                push: slot.push, connection: connection, source: source, coordinator: coordinator,
                uploads: backlog.uploads, deltas: deltas, identity: identity, clock: clock)
            do throws(ImagePush.Failure) {
                try await push.run()
                await handleDelivery(slot)
            } catch {
                let stall = backlog.uploads.takeStall(in: repository)
                switch error {
                case .refused(let reason): handleRefusal(slot, reason, stall: stall)
                case .unreachable(let failure):
                    if Task.isCancelled { break }
                    if !reportToClient(failure, of: slot, stall: stall) {
                        isUnreachable = !handleFailure(slot, failure, stall: stall)
                    }
                }
            }
        }
        backlog.slots.withLock { $0.endWork(on: repository, at: clock.now) }
        forgetUploads(ifNothingIsQueuedFor: repository)
        updateMetrics(repository.registry)
        wakeUp()
    }

    /// Handles a failure other than an outage while a client waits for this repository. That client must not
    /// be told that its push is queued.
    /// - Returns: false if no client is waiting or the registry is unreachable.
    private func reportToClient(_ failure: UpstreamFailure, of slot: Slot, stall: UploadStall?) -> Bool {
        guard let rejection = failure.rejection,
            let failures = backlog.slots.withLock({
                $0.isWatched(slot.push.repository) ? $0.countFailure(of: slot.push) : nil
            })
        else { return false }
        if !failure.isLostUpload || failures > Self.uploadRestarts || stall != nil {
            handleRefusal(slot, rejection, stall: stall)
        }
        return true
    }

    /// - Returns: whether the push was given up, so that the next one may be tried.
    private func handleFailure(_ slot: Slot, _ failure: UpstreamFailure, stall: UploadStall?) -> Bool {
        let push = slot.push
        let (isNew, isSpent, watched) = backlog.slots.withLock { state in
            let isNew = state.failures.updateValue("\(failure)", forKey: push.repository.registry) == nil
            let isSpent = failure.isOfPush && state.countFailure(of: push) >= Self.attempts
            if let stall, !isSpent { state.noteStall(of: push, reason: "\(stall) (\(failure))") }
            // A push that is given up does not delay the later ones.
            return (isNew, isSpent, state.backOff(after: push, stall: isSpent ? nil : stall, at: clock.now))
        }
        for outcome in watched { outcome.fulfil(.kept) }
        if isNew { logger.warning("push of \(push.description) failed and stays queued: \(failure)") }
        reportProblems()
        if isSpent {
            let reason = RegistryError(.badRequest, .unknown, "\(failure) (after \(Self.attempts) attempts)")
            handleRefusal(slot, reason, stall: stall)
        }
        return isSpent
    }

    private func handleRefusal(_ slot: Slot, _ reason: RegistryError, stall: UploadStall? = nil) {
        let pause = max(Self.refusedBackoff, stall?.backoff ?? .zero)
        let isFirstRefusal = backlog.slots.withLock {
            $0.refuse(slot.push, reason: reason.message, for: pause, at: clock.now)
        }
        slot.outcome.fulfil(.refused(reason))
        reportProblems()
        guard isFirstRefusal else { return }
        let isListed = backlog.slots.withLock { $0.problems }.contains { $0.subject == slot.push.description }
        if !isListed { logger.error("queued push of \(slot.push.description) is refused: \(reason.message)") }
        audit.record(
            AuditEvent(.deny, slot.push.description, reason: reason.message, digest: "\(slot.push.digest)"))
    }

    private func handleDelivery(_ slot: Slot) async {
        let push = slot.push
        do {
            let removal = try await backlog.loading.locked {
                let removal = backlog.slots.withLock { state in
                    if state.failures.removeValue(forKey: push.repository.registry) != nil {
                        logger.notice("\(push.repository.registry) accepts pushes again")
                    }
                    return state.removeDelivered(push, at: clock.now)
                }
                // Drop the cached tag list, so that it is fetched from the registry again.
                try await store.removeReference(push.repository.tagsName)
                for slot in removal.slots { try await store.removeReference(slot.push.name) }
                return removal
            }
            // The registry may lack the blobs of a superseded push, and a client may be about to list them again.
            let blobs = removal.unusedBlobs.filter { slot.blobs?.contains($0) == true }
            try await store.releaseBlobs(blobs, in: push.repository)
            if removal.hasUnusedLogin { try await logins.tidy(store) }
        } catch {
            logger.error(
                "failed to dequeue \(push.description) after pushing it; it will be pushed again: \(error)")
        }
        logger.info("pushed \(push.description) to its registry")
        updateMetrics(push.repository.registry, delivered: 1)
        reportProblems()
        slot.outcome.fulfil(.delivered)
    }

    /// Releases the pushed blobs that are older than `age` and that no queued manifest needs.
    package func sweep(after age: Duration) async {
        do {
            try await load()
            let waiting = backlog.slots.withLock { $0.repositories }
            let end = coordinator.clock.now.addingTimeInterval(-Double(age.components.seconds))
            try await store.releaseBlobs(from: end, butThoseOf: waiting)
        } catch {
            if Task.isCancelled { return }
            logger.error("failed to clean up content pushed for other registries: \(error)")
        }
    }

    /// The status of the queued pushes, by registry.
    package var states: [String: NodeStatus.Registry.Pushes] {
        let now = coordinator.clock.now
        return backlog.slots.withLock { $0.status(at: now) }
    }
}

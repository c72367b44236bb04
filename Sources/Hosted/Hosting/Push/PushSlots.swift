import ChunkStore
import HostingProblems
import OCI
import Problems
import RegistryCore
import StatusReport
import Support

import struct FoundationEssentials.Date

/// The queued pushes. This value type decides which repositories are due for delivery.
///
/// A long outage can queue thousands of pushes, so no step in queueing or delivering one push visits the
/// others.
struct PushSlots: Sendable {
    typealias Instant = ContinuousClock.Instant

    struct Slot: Sendable {
        let push: PendingPush
        /// The digests that the manifest lists, or nil if it could not be read.
        let blobs: Set<Digest>?
        let outcome = OneShot<PushQueue.Outcome>()
        var refusal: String?
        var failures = 0
        /// Why the push has last made no progress.
        var stall: String?

        fileprivate var name: String { push.name.text }

        fileprivate var problem: Problem? {
            if let refusal {
                return Problem(.queuedPushRefused, subject: push.description, ["reason": refusal])
            }
            return stall.map { Problem(.queuedPushStalled, subject: push.description, ["reason": $0]) }
        }
    }

    struct Counts: Sendable {
        var waiting = 0
        var refused = 0
    }

    /// What the removal of pushes has made unnecessary.
    struct Removal: Sendable {
        var slots: [Slot] = []
        var unusedBlobs: [Digest] = []
        var hasUnusedLogin = false
    }

    /// The time at which a repository is due.
    private struct Appointment: Comparable, Sendable {
        let deadline: RepositoryPushes.Deadline
        let repository: Repository

        static func < (one: Appointment, other: Appointment) -> Bool { one.deadline < other.deadline }
    }

    /// The number of repositories that are delivered concurrently.
    private static let concurrency = 4
    /// The most pushes that are reported as problems. The status counts all of them.
    private static let problemLimit = 20
    /// The delays after failures of a registry.
    private static let backoff = Backoff(initial: .seconds(1), maximum: .seconds(60))

    private var slots: [String: Slot] = [:]
    private var queues: [Repository: RepositoryPushes] = [:]
    /// The pushes of each tag or digest.
    private var targets: [ReferenceName: SortedDeque<String>] = [:]
    /// The repositories that have pushes and are not being delivered.
    private var schedule = SortedDeque<Appointment>()
    private var appointments: [Repository: Appointment] = [:]
    /// The pushes that were refused or have stalled.
    private var failing = SortedDeque<String>()
    private var loginUses = CountedSet<String>()
    private var lastNumber: Int64 = 0

    private(set) var counts: [RegistryHost: Counts] = [:]
    private(set) var working: Set<Repository> = []
    private(set) var wakeSignal = OneShot<Void>()
    private(set) var runs = 0
    var isLoaded = false
    /// The last failure of each registry since its last success.
    var failures: [RegistryHost: String] = [:]

    // MARK: lookups

    var repositories: Set<Repository> { Set(queues.keys) }
    var outcomes: [OneShot<PushQueue.Outcome>] { slots.values.map(\.outcome) }

    var problems: [Problem] { failing.elements.prefix(Self.problemLimit).compactMap { slots[$0]?.problem } }

    func contains(_ push: PendingPush) -> Bool { slots[push.name.text] != nil }
    func hasPushes(to repository: Repository) -> Bool { queues[repository] != nil }

    /// Returns the last push of a tag or digest.
    func latest(_ target: ReferenceName) -> Slot? { targets[target]?.last.flatMap { slots[$0] } }

    // MARK: queueing

    /// Returns a number that is at least `now` and greater than that of every earlier push.
    mutating func nextNumber(now: Int64) -> Int64 {
        lastNumber = max(now, lastNumber + 1)
        return lastNumber
    }

    /// Adds a push, unless it is already queued.
    @discardableResult
    mutating func insert(_ push: PendingPush, blobs: Set<Digest>?, at now: Instant) -> Slot {
        if let known = slots[push.name.text] { return known }
        let slot = Slot(push: push, blobs: blobs)
        slots[slot.name] = slot
        queues[push.repository, default: RepositoryPushes()].insert(slot.name, blobs: blobs)
        targets[push.target, default: SortedDeque()].insert(slot.name)
        counts[push.repository.registry, default: Counts()].waiting += 1
        if let login = push.login { loginUses.insert(login) }
        lastNumber = max(lastNumber, push.number ?? 0)
        reschedule(push.repository, at: now)
        return slot
    }

    /// Adds a push whose client waits.
    /// - Returns: the future outcome, for that client.
    mutating func watch(_ push: PendingPush, blobs: Set<Digest>?, at now: Instant) -> OneShot<
        PushQueue.Outcome
    > {
        let slot = insert(push, blobs: blobs, at: now)
        if let backoff = queues[push.repository]?.backoff, backoff.stall != nil, backoff.until > now {
            slot.outcome.fulfil(.kept)
        } else {
            queues[push.repository]?.watched.insert(slot.name)
            reschedule(push.repository, at: now)
        }
        return slot.outcome
    }

    mutating func unwatch(_ push: PendingPush, at now: Instant) {
        queues[push.repository]?.watched.remove(push.name.text)
        reschedule(push.repository, at: now)
    }

    /// Removes a push that will not be delivered.
    mutating func drop(_ push: PendingPush, at now: Instant) -> Removal {
        remove([push.name.text], from: push.repository, at: now)
    }

    /// Removes a delivered push, and the earlier refused pushes of the same tag, which it supersedes.
    mutating func removeDelivered(_ push: PendingPush, at now: Instant) -> Removal {
        let earlier = targets[push.target]?.elements(before: push.name.text) ?? []
        queues[push.repository]?.backoff = nil
        return remove(
            earlier.filter { slots[$0]?.refusal != nil } + [push.name.text], from: push.repository, at: now)
    }

    private mutating func remove(_ names: [String], from repository: Repository, at now: Instant) -> Removal {
        var removal = Removal()
        for name in names {
            guard let slot = slots.removeValue(forKey: name) else { continue }
            removal.slots.append(slot)
            failing.remove(name)
            if slot.stall != nil { queues[repository]?.backoff = nil }
            removal.unusedBlobs += queues[repository]?.remove(name, blobs: slot.blobs) ?? []
            let target = slot.push.target
            targets[target]?.remove(name)
            if targets[target]?.isEmpty == true { targets[target] = nil }
            counts[repository.registry]?.waiting -= 1
            if slot.refusal != nil { counts[repository.registry]?.refused -= 1 }
            if let login = slot.push.login, loginUses.remove(login) { removal.hasUnusedLogin = true }
        }
        if queues[repository]?.isEmpty == true { queues[repository] = nil }
        reschedule(repository, at: now)
        return removal
    }

    // MARK: scheduling

    /// Makes every push due immediately, because the new configuration may have fixed the cause of its
    /// failure.
    /// - Returns: the number of this run.
    mutating func beginRun(at now: Instant) -> Int {
        for name in Array(slots.keys) { slots[name]?.failures = 0 }
        for repository in Array(queues.keys) {
            queues[repository]?.retryAll()
            reschedule(repository, at: now)
        }
        runs += 1
        return runs
    }

    /// Returns the repositories to deliver now, the next due time, and a signal for waking up earlier.
    mutating func takeDue(at now: Instant) -> (now: [Repository], next: Instant?, OneShot<Void>) {
        var found: [Repository] = []
        while working.count < Self.concurrency, let first = schedule.first, first.deadline.time <= now {
            working.insert(first.repository)
            reschedule(first.repository, at: now)
            found.append(first.repository)
        }
        wakeSignal = OneShot()
        // If all workers are busy, the first to finish gives the signal.
        return (found, working.count < Self.concurrency ? schedule.first?.deadline.time : nil, wakeSignal)
    }

    /// Returns the oldest push of a repository that is due.
    mutating func next(of repository: Repository, at now: Instant) -> Slot? {
        let name = queues[repository]?.next(at: now)
        return name.flatMap { slots[$0] }
    }

    mutating func endWork(on repository: Repository, at now: Instant) {
        working.remove(repository)
        reschedule(repository, at: now)
    }

    private mutating func reschedule(_ repository: Repository, at now: Instant) {
        let due = working.contains(repository) ? nil : queues[repository]?.due(at: now)
        if let old = appointments[repository] {
            // A repository that stays due keeps its turn.
            if let due, due <= now, old.deadline.time <= now { return }
            schedule.remove(old)
        }
        let new = due.map {
            Appointment(deadline: .init(time: $0, name: repository.description), repository: repository)
        }
        appointments[repository] = new
        if let new { schedule.insert(new) }
    }

    // MARK: failures

    /// Counts a failure of a push.
    /// - Returns: the number of its failures so far.
    mutating func countFailure(of push: PendingPush) -> Int {
        slots[push.name.text]?.failures += 1
        return slots[push.name.text]?.failures ?? 0
    }

    /// Whether a client waits for any push to the repository.
    func isWatched(_ repository: Repository) -> Bool { queues[repository]?.watched.isEmpty == false }

    /// Pauses the repository of a push that failed.
    /// - Returns: the outcomes of the clients that were waiting.
    mutating func backOff(after push: PendingPush, stall: UploadStall?, at now: Instant) -> [OneShot<
        PushQueue.Outcome
    >] {
        let repository = push.repository
        var delays = queues[repository]?.backoff?.delays ?? Self.backoff
        let pause = stall?.backoff ?? delays.next()
        // The failures that follow a stall get the longest delay.
        if stall != nil { delays = Backoff(initial: delays.maximum, maximum: delays.maximum) }
        queues[repository]?.backoff = .init(
            until: now + pause, delays: delays,
            stall: stall.map { "\(push.description) makes no progress: \($0)" })
        let watched = queues[repository]?.watched ?? []
        queues[repository]?.watched = []
        reschedule(repository, at: now)
        return watched.compactMap { slots[$0]?.outcome }
    }

    mutating func noteStall(of push: PendingPush, reason: String) {
        guard contains(push) else { return }
        slots[push.name.text]?.stall = reason
        failing.insert(push.name.text)
    }

    /// Postpones a refused push.
    /// - Returns: whether the refusal is the first and no client waits for it.
    mutating func refuse(_ push: PendingPush, reason: String, for pause: Duration, at now: Instant) -> Bool {
        let (name, repository) = (push.name.text, push.repository)
        guard let slot = slots[name] else { return false }
        queues[repository]?.postpone(name, until: now + pause)
        reschedule(repository, at: now)
        guard queues[repository]?.watched.contains(name) == false else { return false }
        slots[name]?.refusal = reason
        failing.insert(name)
        if slot.refusal == nil { counts[repository.registry]?.refused += 1 }
        return slot.refusal == nil
    }

    /// Returns the push status of each registry.
    func status(at now: Date) -> [String: NodeStatus.Registry.Pushes] {
        var states: [String: NodeStatus.Registry.Pushes] = [:]
        for slot in slots.values.sorted(by: { $0.name < $1.name }) {
            let repository = slot.push.repository
            let host = repository.registry
            var pushes = states[host.text] ?? NodeStatus.Registry.Pushes(detail: failures[host])
            pushes.waiting += 1
            pushes.oldestSeconds = max(pushes.oldestSeconds, Int(now.timeIntervalSince(slot.push.pushed)))
            if let refusal = slot.refusal {
                pushes.refused += 1
                (pushes.detail, pushes.refusedRepository) = (
                    "\(slot.push.description): \(refusal)", repository
                )
            } else if pushes.refused == 0, let stall = queues[repository]?.backoff?.stall {
                (pushes.detail, pushes.refusedRepository) = (stall, repository)
            }
            states[host.text] = pushes
        }
        return states
    }
}

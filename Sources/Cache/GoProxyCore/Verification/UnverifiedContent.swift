import ChunkStore
import GoModule
import Logging
import PullThrough
import Support
import Synchronization

import struct FoundationEssentials.Date

/// Rechecks content that was served before a checksum database could verify it. Once the database responds,
/// matching content is marked verified, and mismatching content is removed with an alarm. Modules that no
/// longer have a database are checked against their pins instead.
public final class UnverifiedContent: Sendable {
    /// The backoff for a name that its database has no record of. It grows from one minute to one day.
    private struct Schedule {
        private var backoff = Backoff(initial: .seconds(60), maximum: .seconds(86_400))
        private var pause: Range<Date>?

        /// The backoff also ends if the clock was set back.
        func isDue(_ now: Date) -> Bool { pause?.contains(now) != true }

        mutating func postpone(_ now: Date) {
            pause = now..<now.addingTimeInterval(backoff.next() / .seconds(1))
        }
    }

    private let store: ChunkStore
    private let check: SumCheck
    private let clock: StoreClock
    private let logger: Logger
    private let names = Mutex<[ReferenceName: Schedule]>([:])

    package init(store: ChunkStore, check: SumCheck, clock: StoreClock, logger: Logger) {
        self.store = store
        self.check = check
        self.clock = clock
        self.logger = logger
    }

    /// The number of names waiting to be checked.
    public var count: Int { names.withLock { $0.count } }

    package func add(_ name: ReferenceName) { names.withLock { $0[name] = Schedule() } }

    /// Loads the names that earlier runs left unverified.
    package func load() async {
        do {
            for name in try await store.unverifiedNames(prefix: "go/") { add(name) }
        } catch {
            logger.error(
                "failed to list the cached module files that still need checksum verification: \(error)")
        }
    }

    /// Checks each name that is due, once. A module whose database does not respond does not block the
    /// others.
    public func recheck() async {
        let now = clock.now
        let due = names.withLock { names in names.filter { $0.value.isDue(now) }.keys }
        for name in due.sorted(by: { $0.text < $1.text }) where !Task.isCancelled {
            do {
                try await recheck(name)
            } catch {
                logger.error("failed to recheck \(name): \(error)")
            }
        }
    }

    private func recheck(_ name: ReferenceName) async throws {
        guard let reference = try await store.reference(name), reference.verified == .unverified,
            let file = ModuleFile(name), let sum = reference.h1.flatMap({ ModuleHash($0) })
        else { return forget(name) }
        do {
            var record: SumLookup?
            if check.hasDatabase(file.module.path) {
                let answer = await check.authority.lookup(file.module)
                switch answer {
                case .unreachable: return
                case .notFound, .invalid: return postpone(name)
                case .sums: record = answer
                }
            } else if reference.isFromPeers, await !check.pins.holds(name) {
                // Content that only statements vouch for never creates the first pin.
                return forget(name)
            }
            let verdict = try await check.judge(
                record, file.resource, file.module, found: sum, origin: reference.origin)
            if verdict != .unverified {
                try await recordVerdict(reference, verdict)
            } else if record == nil {
                return postpone(name)
            }
        } catch let failure as FetchFailure {
            try await store.remove(reference.digest, because: failure.description)
        }
        forget(name)
    }

    private func recordVerdict(_ reference: Reference, _ verdict: Verification) async throws {
        var checked = reference
        checked.verified = verdict
        try await store.setReference(checked)
        let what = verdict == .verified ? "verified" : "pinned"
        check.audit.record(
            AuditEvent(.policy, reference.name.text, reason: "\(what) later", digest: reference.h1))
        logger.notice("rechecked \(reference.name); it is now \(what)")
    }

    private func forget(_ name: ReferenceName) { names.withLock { $0[name] = nil } }

    private func postpone(_ name: ReferenceName) {
        names.withLock { $0[name]?.postpone(clock.now) }
    }
}

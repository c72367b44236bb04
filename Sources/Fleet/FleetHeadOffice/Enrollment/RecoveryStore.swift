import FleetModel
import Logging
import Support

/// Whether this head office node accepts receipts and returned lists, and what it has refused. The window is neither
/// replicated nor in a backup, so only a restore of this node or a command to it can open it.
final class RecoveryStore: Sendable {
    /// Something new that a node has returned while recovery was closed.
    struct Refusal: Sendable {
        enum Subject: Sendable {
            case receipt(SiteReceipt)
            case list(name: String, serial: UInt64)
        }

        let source: String
        let subject: Subject
        let first: ContinuousClock.Instant
        let last: ContinuousClock.Instant
    }

    /// The receipt that a node keeps while some of its changes are undecided.
    struct KeptReceipt: Sendable, Equatable {
        /// In base64url.
        let text: String
        let changes: [String]
    }

    private struct Countdown: Sendable {
        let window: RecoveryWindow
        let since: ContinuousClock.Instant

        var current: RecoveryWindow {
            window.advanced(by: Int64((ContinuousClock.now - since) / .milliseconds(1)), to: RefusalStore.now)
        }
    }

    static let closedReason =
        "the head office does not know the changes that this node has returned, and its recovery is closed; "
        + "if it has lost them, as after a reverted snapshot, run edgenode fleet recover there"

    private static let refusalLimit = 16
    private static let saveInterval: Int64 = 60_000

    /// The value of `fleet.trust_returns`.
    let isUnrestricted = Watched(false)
    /// By the node's key.
    let refusals = Watched<[String: Refusal]>([:])
    private let kept = Watched((receipts: [String: KeptReceipt](), generation: 0))
    private let countdown: Watched<Countdown?>
    /// Nil until this process has saved the window.
    private let lastSave = Watched<ContinuousClock.Instant?>(nil)
    private let writing = AsyncMutex()
    private let file: StateFile

    private static func file(in directory: String) -> StateFile { StateFile("\(directory)/recovery.json") }

    /// Opens the window from the node's next start. Blocks.
    /// - Parameter snapshotTime: seconds since 1970.
    static func open(directory: String, snapshotTime: Int64) throws {
        let window = RecoveryWindow(notBefore: min(max(0, snapshotTime), 1 << 40) * 1000)
        try file(in: directory).write(try JSONCoding.encode(window))
    }

    init(directory: String, logger: Logger) async {
        let file = Self.file(in: directory)
        var window: RecoveryWindow?
        do { window = try await file.load(RecoveryWindow.self) } catch {
            logger.error(
                "failed to read \(file.path), so recovery is closed; edgenode fleet recover opens it: \(error)"
            )
        }
        self.file = file
        // The last process may have run for this long without saving.
        let rest = window.flatMap { $0.millisecondsLeft > 0 ? $0 : nil }?
            .advanced(by: Self.saveInterval, to: RefusalStore.now)
        countdown = Watched(rest.map { Countdown(window: $0, since: .now) })
    }

    // MARK: the window

    var secondsLeft: Int? {
        guard let left = countdown.value?.current.millisecondsLeft, left > 0 else { return nil }
        return Int((left + 999) / 1000)
    }

    var isOpen: Bool { isUnrestricted.value || secondsLeft != nil }

    func open() async throws {
        try await writing.locked {
            let window = RecoveryWindow(notBefore: 0).advanced(by: 0, to: RefusalStore.now)
            try await file.save(json: window)
            countdown.update { $0 = Countdown(window: window, since: .now) }
            refusals.update { $0 = [:] }
        }
    }

    /// The window is closed even if that cannot be saved yet.
    func close() async throws {
        await writing.locked {
            let ended = RecoveryWindow(notBefore: 0).advanced(by: .max, to: RefusalStore.now)
            countdown.update { $0 = $0.map { _ in Countdown(window: ended, since: .now) } }
        }
        try await save()
    }

    /// Saves the remaining time if that is due.
    func save() async throws {
        try await writing.locked {
            guard let window = countdown.value?.current else { return }
            let hasEnded = window.millisecondsLeft == 0
            let isDue =
                lastSave.value.map { ContinuousClock.now - $0 >= .milliseconds(Self.saveInterval) } ?? true
            guard hasEnded || isDue else { return }
            countdown.update { $0 = Countdown(window: window, since: .now) }
            try await file.save(json: window)
            lastSave.update { $0 = .now }
            if hasEnded { countdown.update { $0 = nil } }
        }
    }

    func noteRefusal(of subject: Refusal.Subject, from source: String, key: String) {
        refusals.update { refusals in
            guard refusals[key] != nil || refusals.count < Self.refusalLimit else { return }
            refusals[key] = Refusal(
                source: source, subject: subject, first: refusals[key]?.first ?? .now, last: .now)
        }
    }

    // MARK: kept receipts

    /// Counts the changes of the kept receipts.
    var generation: Int { kept.value.generation }

    func keptReceipt(ofNode key: String) -> KeptReceipt? { kept.value.receipts[key] }

    /// They are not saved, because a node returns its receipt before it takes another profile.
    func keep(_ receipt: KeptReceipt?, ofNode key: String) {
        guard keptReceipt(ofNode: key) != receipt else { return }
        kept.update {
            $0.receipts[key] = receipt
            $0.generation += 1
        }
    }
}

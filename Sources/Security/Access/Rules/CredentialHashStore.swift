import Glibc
import Logging
import OCI
import Support
import Synchronization
import Upstream

/// Saves which credentials a registry has accepted for which repository, on this node or on a neighbor, so that they
/// can be checked during an outage (docs/access.md, Sources/Security/state-formats.md).
///
/// All nodes of a zone use one salt, so a check costs one Argon2id computation whatever the number of entries.
package actor CredentialHashStore {
    /// What a registry has accepted credentials for.
    enum Subject {
        case repository(Repository)
        /// A login, which gives no access to any repository.
        case login(RegistryHost)

        var name: String {
            switch self {
            case .repository(let repository): repository.description
            case .login(let registry): registry.text
            }
        }
    }

    private struct KeptRepositories {
        let contains: @Sendable (Repository) async -> Bool
    }

    /// Any client can cause rejections, so they must leave room in the queue of hashes.
    private static let rejectionQueueLimit = 4

    /// The registries that had accepted credentials for a repository before the node started.
    package nonisolated let registriesAtStart: Set<String>
    private let file: StateFile
    private let logger: Logger
    private let hasher = CredentialHasher()
    private let writing = AsyncMutex()
    private let kept = Mutex(KeptRepositories { _ in false })
    private var salt: String
    private var ledger: LoginLedger
    /// These hashes have another salt, so they count only on this node, and only if the ledger has no entry.
    private var earlier: CredentialHashFile.Earlier?
    private var isSaved = true
    /// Called for each change that neighbors must learn. Nil outside a cluster.
    private var onChange: (@Sendable () -> Void)?
    /// The actions that drop the verdicts in memory when a neighbor reports a rejection.
    private var onRevocation = ExpiringCache<LoginLedger.Key, @Sendable () -> Void>(limit: 16_384)
    private var unmatchedRejections = AttemptLimiter(burst: 30, refill: .seconds(2))
    /// One moment on both clocks, to notice when the wall clock is set.
    private var anchor = (wall: Int64(time(nil)), instant: ContinuousClock.now)

    /// Blocks.
    package init(file: String, logger: Logger) {
        (self.file, self.logger) = (StateFile(file), logger)
        let saved = CredentialHashFile.read(StateFile(file), logger: logger) ?? CredentialHashFile()
        let ledger = saved.ledger
        let subjects = Array(ledger.times(accepted: true).keys) + (saved.earlier?.repositories ?? [:]).keys
        registriesAtStart = Set(
            subjects.compactMap { name in name.firstIndex(of: "/").map { String(name[..<$0]) } })
        (salt, self.ledger, earlier) = (saved.salt, ledger, saved.earlier)
    }

    /// Sets the test for repositories of `[keep]`, whose credentials do not expire during an outage.
    package nonisolated func connect(isKept: @escaping @Sendable (Repository) async -> Bool) {
        kept.withLock { $0 = KeptRepositories(contains: isKept) }
    }

    // MARK: clients

    /// Returns whether `contains` would have to compute a hash.
    func isNewGuess(_ credential: UpstreamCredential, for subject: Subject) async -> Bool {
        guard lastAcceptance(for: subject) != nil else { return false }
        return await !hasher.isCached(credential, salt: salt)
    }

    /// Returns whether the registry accepted the credentials within `grace`. For a kept repository, time stops at the
    /// last acceptance of any credentials: an outage expires nothing, but replaced credentials still expire.
    func contains(_ credential: UpstreamCredential, for subject: Subject, grace: Duration) async -> Bool {
        guard grace > .zero, lastAcceptance(for: subject) != nil,
            let hash = await hasher.hash(of: credential, salt: salt)
        else { return false }
        let key = LoginLedger.Key(subject: subject.name, hash: hash)
        let earlierHash = ledger[key] == nil ? await earlierHash(of: credential, for: subject) : nil
        var isKept = false
        if case .repository(let repository) = subject {
            isKept = await kept.withLock { $0 }.contains(repository)
        }
        let now = now()
        let accepted =
            ledger[key].map { $0.isAccepted ? $0.time : nil }
            ?? earlierHash.flatMap { earlier?.repositories[key.subject]?[$0] }
        guard let accepted else { return false }
        let end = isKept ? lastAcceptance(for: subject) ?? accepted : now
        return .seconds(abs(end - accepted)) < grace
    }

    /// - Parameter onRevocation: called if a neighbor reports that the registry has rejected the credentials.
    func insert(
        _ credential: UpstreamCredential, for subject: Subject, grace: Duration,
        onRevocation: @escaping @Sendable () -> Void
    ) async {
        guard grace > .zero, let hash = await hasher.hash(of: credential, salt: salt) else { return }
        let (key, now) = (LoginLedger.Key(subject: subject.name, hash: hash), now())
        self.onRevocation.set(onRevocation, for: key, until: .now + grace + .seconds(86_400))
        updateEarlier(key.subject) { times in
            times.mapValues { min($0, now) }.filter { .seconds(now - $0.value) < grace }
        }
        // The saved time is coarse, so that the file is rarely written and neighbors are rarely called.
        if ledger.accept(key, now: now, resolution: min(3600, (grace / 10).components.seconds)) {
            isSaved = false
            onChange?()
        }
        await save()
    }

    func remove(_ credential: UpstreamCredential, for subject: Subject, grace: Duration) async {
        let keepsUnmatched =
            onChange != nil && grace > .zero
            && unmatchedRejections.consumeAttempt(AddressBlock(nil), now: .now) == nil
        guard keepsUnmatched || lastAcceptance(for: subject) != nil,
            let hash = await hasher.hash(of: credential, salt: salt, queueLimit: Self.rejectionQueueLimit)
        else { return }
        let key = LoginLedger.Key(subject: subject.name, hash: hash)
        var wasAccepted = false
        if let hash = await earlierHash(of: credential, for: subject, queueLimit: Self.rejectionQueueLimit) {
            wasAccepted = earlier?.repositories[key.subject]?[hash] != nil
            updateEarlier(key.subject) { $0.filter { $0.key != hash } }
        }
        if ledger.reject(key, now: now()) {
            wasAccepted = true
            onChange?()
        } else if keepsUnmatched {
            if ledger[key] == nil { ledger.rejectUnmatched(key, now: now()) }
        } else if !wasAccepted {
            return
        }
        isSaved = false
        await save(orRemove: wasAccepted)
    }

    private func lastAcceptance(for subject: Subject) -> Int64? {
        [ledger.lastAcceptance(for: subject.name), earlier?.repositories[subject.name]?.values.max()]
            .compactMap(\.self).max()
    }

    private func earlierHash(
        of credential: UpstreamCredential, for subject: Subject, queueLimit: Int = 64
    ) async -> String? {
        guard let earlier, earlier.repositories[subject.name] != nil else { return nil }
        return await hasher.hash(of: credential, salt: earlier.salt, queueLimit: queueLimit)
    }

    private func updateEarlier(_ subject: String, _ change: ([String: Int64]) -> [String: Int64]) {
        guard let times = earlier?.repositories[subject].map(change) else { return }
        earlier?.repositories[subject] = times.isEmpty ? nil : times
        if earlier?.repositories.isEmpty == true { earlier = nil }
    }

    private func now() -> Int64 {
        let (wall, instant) = (Int64(time(nil)), ContinuousClock.now)
        let step = wall - anchor.wall - (instant - anchor.instant).components.seconds
        if abs(step) > 60 {
            ledger.clockMoved(by: step)
            (anchor, isSaved) = ((wall, instant), false)
        }
        return wall
    }

    // MARK: neighbors

    /// Starts to use the zone's salt. Call it before the first client's request.
    /// - Parameter onChange: called for each change that the neighbors must learn.
    package func joinZone(salt bytes: [UInt8], onChange: @escaping @Sendable () -> Void) {
        self.onChange = onChange
        let zoneSalt = Base64.encode(bytes)
        guard zoneSalt != salt else { return }
        let accepted = ledger.times(accepted: true)
        if !accepted.isEmpty { earlier = CredentialHashFile.Earlier(salt: salt, repositories: accepted) }
        (salt, ledger) = (zoneSalt, LoginLedger())
    }

    /// Returns the changes after `sequence`, and the sequence number of the last change. 0 selects all entries.
    package func reports(after sequence: Int) -> (reports: [LoginReport], sequence: Int) {
        let now = now()
        return (ledger.reports(after: sequence, now: now), ledger.sequence)
    }

    /// Applies and saves a trusted neighbor's reports.
    package func merge(_ reports: [LoginReport]) async {
        let merge = ledger.merge(reports, now: now())
        guard merge.isChanged else { return }
        for key in merge.revoked { onRevocation.value(for: key, now: .now)?() }
        if merge.hasOverruled { onChange?() }
        isSaved = false
        await save(orRemove: !merge.revoked.isEmpty)
    }

    // MARK: the file

    /// - Parameter orRemove: whether to delete a file that cannot be written. Rejected credentials must not return
    ///   after a restart, even if the disk is full.
    private func save(orRemove: Bool = false) async {
        do {
            try await writing.locked { @Sendable in try await self.write() }
        } catch {
            logger.error("failed to save the hashes of registry credentials: \(error)")
            if orRemove { _ = try? await StateFile.onThread { [file] in unlink(file.path) } }
        }
    }

    private func write() async throws {
        guard !isSaved else { return }
        isSaved = true
        do { try await file.save(json: CredentialHashFile(ledger, salt: salt, earlier: earlier)) } catch {
            isSaved = false
            throw error
        }
    }
}

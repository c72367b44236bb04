import Glibc
import Logging
import OCI
import Support
import Synchronization
import Upstream

/// Saves which credentials a registry has accepted for which repository, so that they can be checked after a restart
/// during an outage (docs/access.md, Sources/ChunkStore/store-format.md).
///
/// All hashes share the file's salt, so a check costs one Argon2id computation whatever the number of entries.
package actor CredentialHashStore {
    private struct Contents: Codable {
        var version = 1
        var salt = Base64.encode((0..<PasswordHash.saltSize).map { _ in UInt8.random(in: .min ... .max) })
        /// The time of the last acceptance in seconds since 1970, by repository and hash.
        var repositories: [String: [String: Int64]] = [:]
    }

    private struct KeptRepositories {
        let contains: @Sendable (Repository) async -> Bool
    }

    private static let (repositoryLimit, hashesPerRepository, queueLimit) = (1024, 32, 64)

    /// The registries that had accepted credentials before the node started.
    package nonisolated let registriesAtStart: Set<String>
    private let file: StateFile
    private let logger: Logger
    private let keyedHash = KeyedHash()
    private let (hashing, writing) = (AsyncMutex(), AsyncMutex())
    private let kept = Mutex(KeptRepositories { _ in false })
    private var contents = Contents()
    /// The entries that the file has.
    private var written: [String: [String: Int64]] = [:]
    private var hashes = ExpiringCache<KeyedHash.Value, Task<String?, Never>>(limit: 1024)
    private var queued = 0

    /// Blocks.
    package init(file: String, logger: Logger) {
        (self.file, self.logger) = (StateFile(file), logger)
        let saved = Self.read(file, logger: logger) ?? Contents()
        registriesAtStart = Set(saved.repositories.keys.map { name in String(name.prefix { $0 != "/" }) })
        contents = saved
        written = saved.repositories
    }

    private static func read(_ file: String, logger: Logger) -> Contents? {
        let consequence = "registry credentials work offline again once their registry has accepted them"
        do {
            guard let saved = try StateFile(file).read(Contents.self) else { return nil }
            if saved.version == 1, Base64.decode(saved.salt)?.count == PasswordHash.saltSize,
                saved.repositories.values.allSatisfy({ $0.values.allSatisfy { $0 >= 0 } })
            {
                return saved
            }
            logger.error("\(file) has an unknown format; \(consequence)")
        } catch { logger.error("failed to read \(file); \(consequence): \(error)") }
        return nil
    }

    /// Sets the test for repositories of `[keep]`, whose credentials do not expire during an outage.
    package nonisolated func connect(isKept: @escaping @Sendable (Repository) async -> Bool) {
        kept.withLock { $0 = KeptRepositories(contains: isKept) }
    }

    /// Returns whether `contains` would have to compute a hash.
    func isNewGuess(_ credential: UpstreamCredential, for repository: Repository) -> Bool {
        contents.repositories[repository.description] != nil
            && hashes.value(for: keyedHash(credential.hashInput), now: .now) == nil
    }

    /// Returns whether the registry accepted the credentials within `grace`. For a kept repository, time stops at the
    /// last acceptance of any credentials: an outage expires nothing, but replaced credentials still expire.
    func contains(_ credential: UpstreamCredential, for repository: Repository, grace: Duration) async -> Bool
    {
        guard grace > .zero, contents.repositories[repository.description] != nil,
            let hash = await hash(of: credential)
        else { return false }
        let isKept = await kept.withLock { $0 }.contains(repository)
        guard let entries = contents.repositories[repository.description], let accepted = entries[hash] else {
            return false
        }
        let end = isKept ? entries.values.max() ?? accepted : Int64(time(nil))
        return .seconds(abs(end - accepted)) < grace
    }

    func insert(_ credential: UpstreamCredential, for repository: Repository, grace: Duration) async {
        guard grace > .zero, let hash = await hash(of: credential) else { return }
        let (name, now) = (repository.description, Int64(time(nil)))
        // An entry from the future, after the clock was set back, would make this one look replaced.
        var entries = (contents.repositories[name] ?? [:]).mapValues { min($0, now) }
            .filter { $0.key != hash && .seconds(now - $0.value) < grace }
        if entries.count >= Self.hashesPerRepository, let oldest = entries.min(by: { $0.value < $1.value }) {
            entries[oldest.key] = nil
        }
        entries[hash] = now
        if contents.repositories[name] == nil, contents.repositories.count >= Self.repositoryLimit,
            let oldest = contents.repositories.compactMapValues({ $0.values.max() }).min(by: {
                $0.value < $1.value
            })
        {
            contents.repositories[oldest.key] = nil
        }
        contents.repositories[name] = entries
        // The saved time is coarse, so that the file is rarely written.
        if let saved = written[name], saved.count == entries.count, let last = saved[hash],
            .seconds(abs(now - last)) < min(.seconds(3600), grace / 10)
        {
            return
        }
        await save()
    }

    func remove(_ credential: UpstreamCredential, for repository: Repository) async {
        let name = repository.description
        // Any client can cause rejections, so they must leave room in the queue.
        guard contents.repositories[name] != nil, let hash = await hash(of: credential, queueLimit: 4),
            contents.repositories[name]?.removeValue(forKey: hash) != nil
        else { return }
        if contents.repositories[name]?.isEmpty == true { contents.repositories[name] = nil }
        guard await !save() else { return }
        // Rejected credentials must not return after a restart, even if the disk is full.
        written = [:]
        _ = try? await StateFile.onThread { [file] in unlink(file.path) }
    }

    /// Returns nil if the queue is full or memory is short.
    private func hash(of credential: UpstreamCredential, queueLimit: Int = queueLimit) async -> String? {
        let key = keyedHash(credential.hashInput)
        if let known = hashes.value(for: key, now: .now) { return await known.value }
        guard queued < queueLimit, let salt = Base64.decode(contents.salt) else { return nil }
        queued += 1
        defer { queued -= 1 }
        let task = Task { [hashing] () -> String? in
            try? await hashing.locked { @Sendable in
                try await StateFile.onThread { PasswordHash.derive(credential.hashInput, salt: salt) }
            }
        }
        hashes.set(task, for: key, until: .now + .seconds(86_400))
        let hash = await task.value
        if hash == nil { hashes.remove(key) }
        return hash
    }

    @discardableResult
    private func save() async -> Bool {
        do {
            try await writing.locked { @Sendable in try await self.write() }
            return true
        } catch {
            logger.error("failed to save the hashes of registry credentials: \(error)")
            return false
        }
    }

    private func write() async throws {
        let next = contents
        guard next.repositories != written else { return }
        try await file.save(json: next)
        written = next.repositories
    }
}

extension UpstreamCredential {
    /// A user name cannot contain a colon (RFC 7617).
    fileprivate var hashInput: String {
        switch self {
        case .basic(let user, let password): "basic:\(user):\(password)"
        case .bearer(let token): "bearer:\(token)"
        }
    }
}

import Glibc
import Logging
import Support
import Synchronization

/// The users whose logins this node has issued or accepted, so that a revocation can report whom it has matched.
/// No access decision depends on it.
final class KnownUsers: Sendable {
    struct Entry: Codable, Equatable {
        var aliases: Set<String>
        /// The latest times of the user's logins, in seconds since 1970.
        var issued: Int64
        var expires: Int64

        fileprivate static func merged(_ a: Entry, _ b: Entry) -> Entry {
            let aliases = a.aliases.union(b.aliases)
            return Entry(
                aliases: aliases.count > 32 ? b.aliases : aliases, issued: max(a.issued, b.issued),
                expires: max(a.expires, b.expires))
        }
    }

    private let file: StateFile
    private let logger: Logger
    private let unsaved = Mutex<[String: Entry]>([:])
    /// Shared, because the services of two configurations overlap during a reload.
    private static let lock = AsyncMutex()

    init(file: StateFile, logger: Logger) { (self.file, self.logger) = (file, logger) }

    /// Does not block.
    func record(_ login: LoginToken) {
        let entry = Entry(aliases: login.aliases, issued: login.issued, expires: login.expires)
        unsaved.withLock { $0.merge([login.name: entry], uniquingKeysWith: Entry.merged) }
    }

    /// Returns the users with a login that has not expired, by `PROVIDER/USER`.
    func all() async -> [String: Entry] {
        let recent = unsaved.withLock { $0 }
        return Self.current(await saved(), adding: recent)
    }

    /// A failure is only logged, so that people can log in while the disk is full.
    func save() async {
        do {
            try await Self.lock.locked { @Sendable [self] in
                let recent = unsaved.withLock { $0 }
                guard !recent.isEmpty else { return }
                let old = await saved()
                let new = Self.current(old, adding: recent)
                if new != old { try await file.save(json: new, formatting: []) }
                unsaved.withLock { entries in entries = entries.filter { recent[$0.key] != $0.value } }
            }
        } catch { logger.error("failed to save the users with logins: \(error)") }
    }

    private static func current(_ saved: [String: Entry], adding recent: [String: Entry]) -> [String: Entry] {
        let now = Int64(time(nil))
        return saved.merging(recent, uniquingKeysWith: Entry.merged).filter { $0.value.expires > now }
    }

    private func saved() async -> [String: Entry] {
        do { return try await file.load([String: Entry].self) ?? [:] } catch {
            if error is DecodingError {
                logger.warning("\(file.path) is damaged; it is rebuilt as logins are used")
            }
            return [:]
        }
    }
}

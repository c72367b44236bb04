import Bandwidth
import ChunkStore
import FeatureSettings
import Logging
import NIOPosix
import Prefetch
import Problems
import PullThrough
import StatusReport
import Support
import Synchronization
import Upstream

import struct FoundationEssentials.Date

/// Keeps the newest Go vulnerability database that the node has fetched or imported
/// (docs/policy.md).
package final class DatabaseMirror: Sendable {
    /// The name in the store of the database in use, and the prefix of those that bundles have brought.
    private static let (currentName, importedPrefix) = ("vulndb/go", "vulndb/imported/")
    package static let checkName = "vulndb"
    /// The delay after a failure doubles, because each attempt may download the whole database.
    private static let backoff = Backoff(initial: .seconds(4), maximum: .seconds(3600))
    /// In seconds.
    private static let clockTolerance = 86_400.0

    package let database = Watched(VulnerabilityDatabase?.none)
    /// Counts the changes of `database`.
    package let replacements = Atomic(0)
    let files = Watched(ServedFiles?.none)
    private let failure = Watched(String?.none)
    private let store: ChunkStore
    private let logger: Logger
    private let lock = AsyncMutex()

    package init(_ store: ChunkStore, logger: Logger) { (self.store, self.logger) = (store, logger) }

    /// Reads the stored database and those that were imported in the meantime, unless one is in use.
    package func load() async {
        guard database.value == nil else { return }
        do { try await activate(stored: Self.currentName) } catch {
            logger.error("failed to read the vulnerability database: \(error)")
        }
        await importStored()
    }

    package var check: NodeStatus.Check {
        guard let database = database.value else {
            return NodeStatus.Check(name: Self.checkName, summary: "no database yet")
        }
        let age = Self.ageInDays(of: database).map { "\($0) days old" } ?? "dated in the future"
        let note = failure.value == nil ? "" : ", the last update failed"
        return NodeStatus.Check(
            name: Self.checkName, summary: "\(database.count) entries, \(age)\(note)")
    }

    /// A failed update is no problem as long as the database is recent enough.
    package func problem(_ settings: VulnDBSettings) -> Problem? {
        guard let database = database.value else {
            return failure.value.map { Problem(.vulndbDownloadFailed, ["reason": $0]) }
                ?? Problem(.vulndbMissing)
        }
        guard let days = Self.ageInDays(of: database) else { return Problem(.vulndbDatedInFuture) }
        guard .seconds(Date.now.timeIntervalSince(database.modified)) > settings.maxAge else { return nil }
        guard let reason = failure.value else { return Problem(.vulndbOutdated, ["days": "\(days)"]) }
        return Problem(.vulndbUpdateFailed, ["days": "\(days)", "reason": reason])
    }

    /// Returns nil if the database is dated in the future.
    private static func ageInDays(of database: VulnerabilityDatabase) -> Int? {
        let age = Date.now.timeIntervalSince(database.modified)
        return age < -clockTolerance ? nil : max(0, Int(age / 86_400))
    }

    /// Updates the database until the task is cancelled.
    package func run(
        _ settings: VulnDBSettings, parents: [Upstream], transport: any UpstreamTransport, pins: ManagedPins
    ) async {
        try? await pins.set(settings.enabled ? [Self.currentName] : [], for: .vulnerabilityDatabase)
        guard settings.enabled else { return replace(with: nil) }
        let sources =
            settings.url.map { [$0] }
            ?? (parents.isEmpty
                ? [
                    UpstreamURL(
                        origin: UpstreamOrigin(scheme: .https, host: "vuln.go.dev", port: 443), path: "/")
                ] : parents.map { $0.base.appending("/vulndb") })
        let isFromParents = settings.url == nil && !parents.isEmpty
        failure.update { $0 = nil }
        guard settings.refresh > .zero else { return }
        var backoff = Self.backoff
        await PeriodicTask.run {
            let reason = await update(from: sources, areParents: isFromParents, transport)
            guard !Task.isCancelled else { return nil }
            if let reason, failure.value == nil {
                logger.warning("failed to update the vulnerability database: \(reason)")
            }
            failure.update { $0 = reason }
            guard reason == nil else { return min(backoff.next(), settings.refresh) }
            backoff.reset()
            return settings.refresh
        }
    }

    /// Asks every source, because the first may have an outdated database.
    /// - Returns: the reason if all of them failed.
    private func update(
        from sources: [UpstreamURL], areParents: Bool, _ transport: any UpstreamTransport
    ) async -> String? {
        var reasons: [String] = []
        for source in sources {
            do {
                try await Flow.$isPrefetch.withValue(true) { try await fetch(from: source, transport) }
            } catch UpstreamFailure.refused(let refusal) where areParents && refusal.status == 404 {
                reasons.append(
                    "the parent \(source.origin) has no database (404); set vulndb.enabled there, or upgrade it"
                )
            } catch { reasons.append("\(source.origin): \(error)") }
        }
        return reasons.count < sources.count ? nil : reasons.joined(separator: "; ")
    }

    /// Switches to the newest database that bundles have brought, unless the one in use is newer.
    /// - Returns: the reason for each database that is refused.
    @discardableResult
    package func importStored() async -> [String] {
        var reasons: [String] = []
        do {
            for name in try await store.references(prefix: Self.importedPrefix).map(\.name) {
                do { try await activate(stored: name.text) } catch {
                    // The next import or start tries again.
                    try Task.checkCancellation()
                    reasons.append("the imported vulnerability database is not used: \(error)")
                    failure.update { $0 = "the imported database: \(error)" }
                }
                _ = try await store.removeReference(name)
            }
        } catch { reasons.append("failed to read the imported vulnerability databases: \(error)") }
        for reason in reasons { logger.error("\(reason)") }
        return reasons
    }

    private func fetch(from source: UpstreamURL, _ transport: any UpstreamTransport) async throws {
        func get(_ path: String, limit: Int) async throws -> [UInt8] {
            try await transport.get(UpstreamRequest(source.appending(path), limit: Int64(limit))).body.whole()
        }
        let announced = try VulnerabilityDatabase.modified(in: try await get("/index/db.json", limit: 4096))
        guard isNewer(announced) else { return }
        try await activate(try await get("/vulndb.zip", limit: VulnerabilityDatabase.byteLimit))
        if let current = database.value, current.modified < announced {
            throw CommandFailure(.badData, "vulndb.zip is older than index/db.json")
        }
    }

    /// A database from the future would block all updates, so any other replaces it.
    private func isNewer(_ time: Date) -> Bool {
        database.value.map {
            time > $0.modified
                || time != $0.modified && $0.modified.timeIntervalSinceNow > Self.clockTolerance
        } ?? true
    }

    private func activate(stored name: String) async throws {
        guard let reference = try await store.reference(ReferenceName(name)),
            let object = try await store.object(reference.digest)
        else { return }
        try await activate(
            try await object.wholeBytes(atMost: Int64(VulnerabilityDatabase.byteLimit)),
            isStored: name == Self.currentName)
    }

    private func activate(_ zip: [UInt8], isStored: Bool = false) async throws {
        try await lock.locked { @Sendable [self] in
            let next = try await NIOThreadPool.singleton.runIfActive { try VulnerabilityDatabase(zip: zip) }
            guard isNewer(next.modified) else { return }
            if !isStored {
                let reference = Reference(
                    name: try ReferenceName(Self.currentName), digest: Digest(of: zip),
                    size: Int64(zip.count), learned: .now, checked: .now, origin: .imported)
                try await store.keep(zip, as: reference, sync: true)
            }
            replace(with: next)
            failure.update { $0 = nil }
        }
    }

    private func replace(with next: VulnerabilityDatabase?) {
        files.update { $0 = next.map(ServedFiles.init) }
        database.update { $0 = next }
        replacements.add(1, ordering: .releasing)
    }
}

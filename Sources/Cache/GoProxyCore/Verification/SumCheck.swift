import ChunkStore
import GoModule
import Logging
import Problems
import PullThrough
import Support
import Upstream

/// Verifies a module file against a checksum database, or against the checksum pinned on first use
/// (docs/go-modules.md).
package struct SumCheck: Sendable {
    package let authority: any SumAuthority
    package let pins: PinnedSums
    package let privateModules: ModulePatterns
    private let consultsDatabases: Bool
    package let timeout: Duration
    package let metrics: ContentMetrics
    package let audit: any AuditLog
    package let logger: Logger

    package init(
        authority: any SumAuthority, pins: PinnedSums, privateModules: ModulePatterns,
        consultsDatabases: Bool = true, timeout: Duration,
        metrics: ContentMetrics, audit: any AuditLog, logger: Logger
    ) {
        self.authority = authority
        self.pins = pins
        self.privateModules = privateModules
        self.consultsDatabases = consultsDatabases
        self.timeout = timeout
        self.metrics = metrics
        self.audit = audit
        self.logger = logger
    }

    /// A lookup that runs concurrently with the fetch.
    package struct Pending: Sendable {
        /// Nil if no database covers the module.
        package let lookup: OneShot<SumLookup>?
    }

    package func isPrivate(_ module: ModulePath) -> Bool { privateModules.matches(module) }

    /// Returns whether a database covers the module. Always false for a private module.
    package func hasDatabase(_ module: ModulePath) -> Bool {
        consultsDatabases && !isPrivate(module) && authority.covers(module)
    }

    /// Starts the lookup, unless no database covers the module.
    package func begin(_ module: ModuleIdentity) -> Pending {
        guard hasDatabase(module.path) else { return Pending(lookup: nil) }
        let lookup = OneShot<SumLookup>()
        RequestChain.detached { lookup.fulfil(await authority.lookup(module)) }
        return Pending(lookup: lookup)
    }

    /// Verifies a file's computed checksum, waiting at most `timeout` for the lookup.
    /// - Throws: `FetchFailure.mismatch`, after raising the alarm.
    package func judge(
        _ pending: Pending, _ resource: GoResource, _ module: ModuleIdentity, found: ModuleHash,
        origin: Origin
    ) async throws -> Verification {
        var record: SumLookup?
        if let lookup = pending.lookup {
            record =
                (try? await lookup.value(within: timeout)) ?? .unreachable("no response within \(timeout)")
        }
        return try await judge(record, resource, module, found: found, origin: origin)
    }

    /// Verifies a file's computed checksum against a finished lookup.
    /// - Parameter record: nil if no database covers the module.
    package func judge(
        _ record: SumLookup?, _ resource: GoResource, _ module: ModuleIdentity, found: ModuleHash,
        origin: Origin
    ) async throws -> Verification {
        if case .invalid(let reason) = record {
            logger.problems.record(
                Problem(.sumdbResponseInvalid, subject: "\(module)", ["reason": "\(reason)"]))
        }
        let line = GoSumLine(module: module, subject: resource.kind == .zip ? .zip : .goMod, hash: found)
        let verdict: SumVerdict
        do {
            let pin = record == nil ? try await pins.sum(of: resource.name) : nil
            verdict = SumVerdict(found: line, record: record, pin: pin)
            if verdict == .firstSeen { try await pins.pin(found, of: resource.name, origin: origin) }
        } catch {
            // Content is still served when the disk is full, but it is not reported as pinned if the pin
            // could not be stored.
            return unverified(
                resource, "failed to record the file's checksum on first use: \(error)",
                level: .ofUnstored(error))
        }
        switch verdict {
        case .verified: return .verified
        case .pinned: return .pinnedAtFirstSight
        case .firstSeen:
            audit.record(
                AuditEvent(
                    .policy, resource.name.text, reason: "first sum seen, pinned", origin: origin.text,
                    digest: found.description))
            return .pinnedAtFirstSight
        case .unverified(let reason): return unverified(resource, reason)
        case .mismatch(let expected):
            let name = resource.name.text
            let event =
                record == nil
                ? Problem(
                    .pinnedChecksumMismatch, subject: name,
                    ["origin": "\(origin)", "found": "\(found)", "reason": expected, "module": "\(module)"])
                : Problem(
                    .checksumMismatch, subject: name,
                    ["origin": "\(origin)", "found": "\(found)", "reason": expected])
            recordMismatch(resource, expected, found: found, origin: origin)
            logger.problems.record(event)
            throw FetchFailure.mismatch(event.description)
        }
    }

    /// Pins the checksum of a file that a trusted neighbor offers as a copy.
    /// - Returns: false if the copy must be refused: its version's checksums were forgotten on this node, the
    ///   pin could not be stored, or the checksum differs from this node's pin, which raises the alarm.
    package func adopt(_ sum: ModuleHash, of file: ModuleFile, from origin: Origin) async -> Bool {
        if await !pins.holds(file.name),
            await pins.forgottenSums(of: file.module).contains(sum.description)
        {
            return false
        }
        let verdict = try? await judge(nil, file.resource, file.module, found: sum, origin: origin)
        return verdict == .pinnedAtFirstSight
    }

    private func unverified(
        _ resource: GoResource, _ reason: String, level: Logger.Level = .warning
    ) -> Verification {
        metrics.unverified.add()
        audit.record(AuditEvent(.policy, resource.name.text, reason: "unverified: \(reason)"))
        logger.log(level: level, "serving \(resource.name) unverified: \(reason)")
        return .unverified
    }

    private func recordMismatch(_ resource: GoResource, _ expected: String, found: ModuleHash, origin: Origin)
    {
        metrics.mismatches.add()
        audit.record(
            AuditEvent(
                .policy, resource.name.text, reason: "mismatch, dropped: \(expected)",
                origin: origin.text, digest: found.description))
    }
}

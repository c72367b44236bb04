import Access
import ChunkStore
import GoModule
import GoProxyCore
import PullThrough
import Support

/// Receives copies of module files, and verifies them like files that a client has requested.
struct ModuleCopies: Sendable {
    let modules: GoModuleResponder

    private var sources: ModuleSources { modules.sources }
    private var store: ChunkStore { modules.coordinator.store }

    func kind(of name: ReferenceName) -> CopyKind? {
        if let file = ModuleFile(name) {
            return isCached(file.module.path, file.module.version) ? .content : nil
        }
        guard ModuleNames().kind(of: name) != .own,
            let path = try? ModulePath(String(name.text.dropFirst("go/".count).prefix { $0 != "@" }))
        else { return nil }
        return isCached(path, nil) ? .statement : nil
    }

    /// Returns whether this node serves the module from its cache.
    func isCached(_ path: ModulePath, _ version: ModuleVersion?) -> Bool {
        if sources.upstreams.isHosted(path) || sources.upstreams.isReserved(path) { return false }
        if case .denied = modules.configuration.access.verdict(on: path) { return false }
        let policy = modules.policy
        guard !policy.allowsAll, case .now(.deny) = policy.verdict(on: .module(path, version: version)) else {
            return true
        }
        return version == nil && policy.exceptions(of: path) == .allowed
    }

    func receive(_ offered: Reference, from source: CopySource) async throws -> CopyOutcome {
        guard let file = ModuleFile(offered.name), offered.size <= file.limit else { return .refused }
        let (path, isPrivate) = (file.module.path, sources.isPrivate(offered.access, from: offered.origin))
        // A public file comes from another upstream than this node's private module.
        guard isPrivate || !sources.check.isPrivate(path) else { return .refused }
        var record: [GoSumLine]?
        if !sources.check.hasDatabase(path) {
            guard source.isTrusted else { return .refused }
        } else if file.kind != .info {
            guard offered.verified == .verified,
                let lines = try await modules.sumDatabases?.checksums(of: file.module, from: source)
            else { return .refused }
            record = lines
        }
        let now = modules.coordinator.clock.now
        var copy = Reference(
            name: file.name, digest: offered.digest, size: offered.size, learned: now, checked: now,
            origin: source.origin, contentType: file.contentType, access: isPrivate ? .private : .public)
        guard file.kind == .zip else {
            let reservation = await MemoryBudget.parsing.reserve(forInputOf: offered.size)
            defer { reservation?.release() }
            let bytes = try await source.bytes(of: offered, limit: file.limit)
            if let reason = ModuleFileValidator.rejectionReason(to: bytes, as: file.resource) {
                throw source.reject("\(file.name): \(reason)")
            }
            if file.kind == .mod, try await !verify(&copy, file, .goMod(bytes), record, source) {
                return .refused
            }
            return try await publish(copy) { [copy] in try await store.keep(bytes, as: copy, sync: false) }
        }
        let reader = ModuleZipReader(file.module, budget: .zipTables)
        return try await source.ingest(offered, observer: reader) { ingest in
            let report: ModuleZipReport
            do { report = try await reader.report(ingest.slice(0..<offered.size)) } catch let invalid
                as InvalidZip
            {
                throw source.reject("\(file.name) is not a valid module zip: \(invalid)")
            }
            guard try await verify(&copy, file, report.h1, record, source) else { return .refused }
            return try await publish(copy) { [copy] in
                _ = try await ingest.publish([copy], staysWhole: report.isHostile, isGrouped: true)
            }
        }
    }

    /// Compares a checksum with the database's record or, without a database, with the pinned checksum.
    /// - Returns: whether the copy is verified.
    private func verify(
        _ copy: inout Reference, _ file: ModuleFile, _ sum: ModuleHash, _ record: [GoSumLine]?,
        _ source: CopySource
    ) async throws -> Bool {
        copy.h1 = sum.description
        guard let record else {
            copy.verified = .pinnedAtFirstSight
            return await sources.check.adopt(sum, of: file, from: source.origin)
        }
        do {
            copy.verified = try await sources.check.judge(
                .sums(record), file.resource, file.module, found: sum, origin: source.origin)
        } catch {
            throw source.reject("\(error)")
        }
        return copy.verified == .verified
    }

    /// Stores the copy unless a client has fetched the file in the meantime.
    private func publish(_ copy: Reference, _ write: () async throws -> Void) async throws -> CopyOutcome {
        if let cached = try await store.reference(copy.name), cached.verified != .unverified { return .held }
        try await write()
        if copy.verified != .notApplicable { modules.audit.record(.stored(copy, digest: copy.digest)) }
        return .stored
    }
}

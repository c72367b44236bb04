import ChunkStore
import GoModule
import Logging
import PullThrough
import Support

/// Imports module files from a source other than an upstream, by the rules of the Go endpoints
/// (docs/hosting/backup.md). Each checksum is recomputed and compared with the checksum database's records, the pins
/// and the cached file. Verified or pinned content is never replaced. The importer makes no network requests.
package struct ModuleImporter: Sendable {
    package let store: ChunkStore
    private let sums: SumDBs
    private let pins: PinnedSums
    private let privateModules: ModulePatterns
    /// Receives the files that await verification by their checksum database. If nil, they are not rechecked
    /// before the next start.
    private let unverified: UnverifiedContent?
    private let audit: any AuditLog
    private let logger: Logger

    package init(
        store: ChunkStore, sums: SumDBs, privateModules: ModulePatterns, clock: StoreClock = .system,
        unverified: UnverifiedContent? = nil, audit: any AuditLog, logger: Logger
    ) {
        self.store = store
        self.sums = sums
        self.privateModules = privateModules
        self.unverified = unverified
        self.audit = audit
        self.logger = logger
        pins = PinnedSums(store: store, clock: clock)
    }

    /// Imports one file.
    /// - Parameters:
    ///   - expected: the digest that the bytes must have, if known.
    ///   - progress: called with the number of bytes just imported.
    ///   - beforehand: stores the files that accompany a zip. Called after the zip is accepted and before it
    ///     is published.
    /// - Throws: `ModuleImportError`, or an error from reading the file or writing the store. Nothing is
    ///   stored then.
    package func importFile(
        _ file: ModuleFile, from slice: FileSlice, expecting expected: Digest? = nil, claim: ModuleClaim,
        progress: @Sendable (Int64) -> Void, beforehand: () async throws -> Void = {}
    ) async throws -> ModuleImportOutcome {
        guard slice.count <= file.limit else {
            throw ModuleImportError(
                file, "its size of \(slice.count) bytes exceeds the limit of \(file.limit)")
        }
        guard file.kind == .zip else {
            let bytes = try await FileBytes.read(slice)
            progress(slice.count)
            return try await importFile(file, bytes, expecting: expected, claim: claim)
        }
        let reading = ModuleZipReader(file.module)
        let ingest = try await BlobImporter(store).copy(
            slice, expecting: expected, observer: reading, progress: progress)
        do {
            let report: ModuleZipReport
            do {
                report = try await reading.report(ingest.slice(0..<slice.count))
            } catch let refusal as InvalidZip {
                throw ModuleImportError(file, "not a valid module zip: \(refusal)")
            }
            let (digest, size) = try await ingest.seal()
            let verdict = try await judge(file, sum: report.h1, digest: digest, size: size, claim: claim)
            try await beforehand()
            switch verdict {
            case .cached: await ingest.abandon()
            case .update(let reference):
                await ingest.abandon()
                try await store.setReference(reference)
            case .store(let reference, _):
                _ = try await ingest.publish([reference], staysWhole: report.isHostile)
                stored(reference)
            }
            return verdict.outcome
        } catch {
            await ingest.abandon()
            throw error
        }
    }

    /// Imports a file whose blob is already in the store, unnamed or under other names.
    /// - Returns: nil if the blob is not in the store.
    package func adopt(_ file: ModuleFile, _ digest: Digest, claim: ModuleClaim) async throws
        -> ModuleImportOutcome?
    {
        guard let object = try await store.object(digest) else { return nil }
        guard file.kind == .zip else {
            return try await importFile(
                file, try await object.wholeBytes(atMost: file.limit), expecting: digest, claim: claim)
        }
        let reading = ModuleZipReader(file.module)
        var offset: Int64 = 0
        while offset < object.size {
            try Task.checkCancellation()
            let block = try await object.read(offset..<min(object.size, offset + 1 << 20))
            let start = offset
            try await FileBytes.onThread {
                try block.withUnsafeBytes { try reading.observe($0, at: start) }
            }
            offset += Int64(block.count)
        }
        let report: ModuleZipReport
        do {
            var whole: FileSlice?
            if case .file(let cached) = object.body {
                whole = FileSlice(file: cached, range: 0..<object.size)
            }
            report = try await reading.report(whole)
        } catch let lack as ModuleZipReader.NeedsFile {
            throw ModuleImportError(file, "failed to read the stored file: \(lack.reason)")
        } catch let refusal as InvalidZip {
            throw ModuleImportError(file, "not a valid module zip: \(refusal)")
        }
        let verdict = try await judge(file, sum: report.h1, digest: digest, size: object.size, claim: claim)
        switch verdict {
        case .cached: break
        case .update(let reference), .store(let reference, _):
            try await store.setReference(reference)
            stored(reference)
        }
        return verdict.outcome
    }

    /// Pins a module checksum from a trusted signer.
    /// - Returns: false if the checksum was already pinned.
    /// - Throws: `ModuleImportError` if a different checksum is pinned, or if the bytes are not a checksum.
    package func pin(_ pin: PinnedSumName, to bytes: [UInt8], origin: Origin) async throws -> Bool {
        guard let sum = ModuleHash(String(decoding: bytes, as: UTF8.self)),
            bytes.elementsEqual(sum.description.utf8)
        else {
            throw ModuleImportError(
                pin.file,
                "the checksum recorded for this file in the bundle is corrupt: it is not a valid h1 hash")
        }
        if let pinned = try await pins.sum(of: pin.file.name) {
            guard pinned != sum.description else { return false }
            throw ModuleImportError(
                pin.file,
                "this node recorded the checksum \(pinned) on first use, but the import has \(sum); the recorded checksum is kept"
            )
        }
        try await pins.pin(sum, of: pin.file.name, origin: origin)
        audit.record(
            AuditEvent(
                .policy, pin.file.name.text, reason: "pinned by an import", origin: origin.text,
                digest: sum.description))
        return true
    }

    /// Imports a small file from memory.
    package func importFile(
        _ file: ModuleFile, _ bytes: [UInt8], expecting expected: Digest? = nil, claim: ModuleClaim
    ) async throws -> ModuleImportOutcome {
        let digest = Digest(of: bytes)
        if let expected, expected != digest {
            throw StoreError.digestMismatch(expected: expected, found: digest)
        }
        if let rejectionReason = ModuleFileValidator.rejectionReason(to: bytes, as: file.resource) {
            throw ModuleImportError(file, rejectionReason)
        }
        let sum = file.kind == .mod ? ModuleHash.goMod(bytes) : nil
        let verdict = try await judge(
            file, sum: sum, digest: digest, size: Int64(bytes.count), claim: claim)
        switch verdict {
        case .cached: break
        case .update(let reference): try await store.setReference(reference)
        case .store(let reference, _):
            try await store.keep(bytes, as: reference, sync: true)
            stored(reference)
        }
        return verdict.outcome
    }

    // MARK: verification

    private enum Verdict {
        case cached
        /// The same bytes, or others with the same checksum, are cached. Only the metadata changes.
        case update(Reference)
        case store(Reference, isPinned: Bool)

        var outcome: ModuleImportOutcome {
            switch self {
            case .cached, .update: .cached
            case .store(let reference, let isPinned): isPinned ? .pinned : .stored(reference.verified)
            }
        }
    }

    private func judge(
        _ file: ModuleFile, sum: ModuleHash?, digest: Digest, size: Int64, claim: ModuleClaim
    ) async throws -> Verdict {
        let cached = try await store.reference(file.name)
        let record = await sums.cached(file.module)
        var (verified, isPinned) = (Verification.notApplicable, false)
        if let sum {
            (verified, isPinned) = try await verify(
                file, sum, digest, record: record, cached: cached, claim: claim)
        }
        let access = access(of: file, isRecorded: record != nil, claim: claim)
        if var known = cached, sum == nil || known.h1 == sum?.description {
            guard
                known.verified == .unverified && verified != .unverified
                    || known.access != access && access == .public
            else { return .cached }
            if known.verified == .unverified { known.verified = verified }
            if access == .public { known.access = .public }
            return .update(known)
        }
        return .store(
            Reference(
                name: file.name, digest: digest, size: size, learned: claim.learned, checked: claim.checked,
                origin: claim.origin, validator: claim.validator, contentType: file.contentType,
                verified: verified, access: access, h1: sum?.description), isPinned: isPinned)
    }

    /// Compares the file's checksum with everything known about the file, and pins it if it is the first one
    /// seen.
    private func verify(
        _ file: ModuleFile, _ sum: ModuleHash, _ digest: Digest, record: [GoSumLine]?, cached: Reference?,
        claim: ModuleClaim
    ) async throws -> (Verification, isPinned: Bool) {
        func refused(_ reason: String) -> ModuleImportError { refusal(file, reason, sum: sum, claim: claim) }
        if let stated = claim.h1, stated != sum.description {
            throw refused("its checksum is \(sum), expected \(stated)")
        }
        // An unverified file from peers has no checksum yet.
        let isOther = cached.map { $0.h1 != sum.description && $0.digest != digest } ?? false
        if let cached, isOther, cached.verified != .unverified {
            throw refused(
                "its checksum is \(sum), but the cached file has \(cached.h1 ?? "none"); the cached file is kept"
            )
        }
        var answer = record.map { SumLookup.sums($0) }
        var pin: String?
        if privateModules.matches(file.module.path) || !sums.covers(file.module.path) {
            answer = nil
            pin = try await pins.sum(of: file.name)
        } else if answer == nil {
            answer = .unreachable("its checksum database record is not cached")
        }
        let line = GoSumLine(module: file.module, subject: file.kind == .zip ? .zip : .goMod, hash: sum)
        let verdict = SumVerdict(found: line, record: answer, pin: pin)
        let verified: Verification
        switch verdict {
        case .verified: verified = .verified
        case .pinned, .firstSeen: verified = .pinnedAtFirstSight
        case .unverified:
            // If the record is not cached, a trusted signer's claim substitutes for it.
            let isVouchedFor = record == nil && claim.isTrusted && claim.verified == .verified
            verified = isVouchedFor ? .verified : .unverified
        case .mismatch(let expected): throw refused("SECURITY ERROR: its checksum is \(sum), but \(expected)")
        }
        if isOther, verified != .verified {
            throw refused(
                "a different file is already cached for this module version, and neither file can be verified; the cached file is kept"
            )
        }
        guard verdict == .firstSeen else { return (verified, false) }
        try await pins.pin(sum, of: file.name, origin: claim.origin)
        audit.record(
            AuditEvent(
                .policy, file.name.text,
                reason: "first seen in an import; checksum recorded to verify later downloads",
                origin: claim.origin.text, digest: sum.description))
        return (verified, true)
    }

    /// Returns the file's visibility. A file is public only if a public database has a record of it or the
    /// claim says so. Modules configured as private stay private.
    private func access(of file: ModuleFile, isRecorded: Bool, claim: ModuleClaim) -> Visibility {
        if privateModules.matches(file.module.path) { return .private }
        if claim.isTrusted { return claim.access }
        return isRecorded ? .public : claim.access
    }

    private func refusal(
        _ file: ModuleFile, _ reason: String, sum: ModuleHash?, claim: ModuleClaim
    ) -> ModuleImportError {
        audit.record(
            AuditEvent(
                .policy, file.name.text, reason: "import refused: \(reason)", origin: claim.origin.text,
                digest: sum?.description))
        logger.error("rejected \(file.name) from \(claim.origin): \(reason)")
        return ModuleImportError(file, reason)
    }

    private func stored(_ reference: Reference) {
        if reference.verified == .unverified { unverified?.add(reference.name) }
        if reference.verified != .notApplicable { audit.record(.stored(reference, digest: reference.digest)) }
    }
}

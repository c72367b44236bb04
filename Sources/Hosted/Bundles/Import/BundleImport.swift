import ChunkStore
import DeltaTransfer
import GoModule
import GoProxyCore
import PullThrough
import Support

/// Imports a bundle object by object, in file order (docs/hosting/backup.md).
struct BundleImport: Sendable {
    let bundle: BundleFile
    let importer: Importer
    let tally: ImportCounters
    let hosted: HostedImport?

    func run() async throws {
        let objects = bundle.manifest.objects
        tally.begin("a bundle from \(bundle.head.key)", total: objects.count)
        try await importRecords()
        let images = ImageImporter(
            store: importer.store, registries: importer.registries, audit: importer.audit, tally: tally,
            clock: importer.clock, hosted: hosted)
        for index in objects.indices {
            try Task.checkCancellation()
            for reference in objects[index].references where reference.name.text.hasPrefix("go") {
                try await recordingRefusals {
                    try await importModuleEntry(reference, at: index)
                    if let file = ModuleFile(reference.name) { try await hosted?.add(file) }
                }
            }
            let imageReferences = objects[index].references.filter { StoredImageName($0.name) != nil }
            if !imageReferences.isEmpty {
                try await recordingRefusals {
                    let rebuilt = try await rebuild(index, for: imageReferences[0].name)
                    let slice =
                        rebuilt == nil ? try await available(index, for: imageReferences[0].name) : nil
                    try await images.importBlob(
                        objects[index].digest, from: slice, rebuilt: rebuilt, references: imageReferences)
                    slice == nil && rebuilt == nil ? tally.cached() : tally.stored(objects[index].size)
                }
            }
            if let list = objects[index].references.first(where: {
                $0.name.text.hasPrefix(BundleManifest.rolloutPrefix)
            }) {
                try await recordingRefusals {
                    tally.found(rollout: try await bytes(index, limit: 8 << 20, for: list.name))
                }
            }
            if var database = objects[index].references.first(where: {
                $0.name.text == BundleManifest.databaseName
            }) {
                try await recordingRefusals {
                    let zip = try await bytes(index, limit: 64 << 20, for: database.name)
                    // The node uses it only if it is valid and newer. Each has its own name, because the node
                    // may be stopped while several bundles are imported.
                    database.name = try ReferenceName("vulndb/imported/\(database.digest.hex)")
                    database.origin = .imported
                    try await importer.store.keep(zip, as: database, sync: true)
                    tally.stored(objects[index].size)
                    tally.note(
                        "the bundle has a vulnerability database; with vulndb.enabled, the node uses it unless it has a newer one"
                    )
                }
            }
            for reference in objects[index].references where !Self.isKnown(reference.name) {
                tally.refuse(
                    "\(reference.name): this edgenode version cannot import this type of bundle entry; upgrade edgenode"
                )
            }
            tally.finished()
        }
        if bundle.byteCount < bundle.announcedByteCount {
            tally.refuse(
                "the bundle is truncated: it has \(bundle.byteCount) of \(bundle.announcedByteCount) bytes; copy and "
                    + "import it again (content imported so far is kept)")
        } else if bundle.byteCount > bundle.announcedByteCount {
            tally.note("ignored trailing bytes after the end of the bundle")
        }
    }

    /// Returns whether the format defines this kind of name. Other kinds come from a later version.
    private static func isKnown(_ name: ReferenceName) -> Bool {
        ModuleFile(name) != nil || PinnedSumName(name) != nil || StoredImageName(name) != nil
            || BundleRecords.databaseName(of: name) != nil
            || name.text.hasPrefix(BundleManifest.rolloutPrefix) || name.text == BundleManifest.databaseName
    }

    /// Runs the import of one object. An error that affects only this object is recorded, and the import
    /// continues.
    private func recordingRefusals(_ body: () async throws -> Void) async throws {
        do { try await body() } catch let refusal as ModuleImportError {
            tally.refuse("\(refusal)")
        } catch let refusal as ImageImportError {
            tally.refuse("\(refusal)")
        } catch let error as StoreError {
            guard case .digestMismatch = error else { throw error }
            tally.refuse("the bundle is corrupt: \(error)")
        }
    }

    /// Returns the layer if the bundle has a delta for it and the store lacks it.
    private func rebuild(_ index: Int, for name: ReferenceName) async throws -> Ingest? {
        let object = bundle.manifest.objects[index]
        guard let delta = bundle.delta(index), try await importer.store.holding(object.digest) == nil else {
            return nil
        }
        do {
            return try await importer.deltas.rebuild(
                object.digest, size: object.size, from: delta, progress: tally.read)
        } catch {
            try Task.checkCancellation()
            if WholeLayerReason(error) == .noSpace { throw StoreError.noSpace }
            throw ImageImportError(
                "\(name): the layer cannot be rebuilt from its delta: \(error); export again with a current "
                    + "inventory, or without --deltas")
        }
    }

    /// Returns the object's bytes, or nil if the store already has it.
    private func available(_ index: Int, for name: ReferenceName) async throws -> FileSlice? {
        let object = bundle.manifest.objects[index]
        if try await importer.store.holding(object.digest) != nil { return nil }
        if let slice = bundle.slice(index) { return slice }
        throw ImageImportError(
            object.isAbsent
                ? "\(name): \(object.digest) was omitted from the bundle and is not cached: export again without --inventory "
                    + "or with a current inventory"
                : "\(name): missing because the bundle is truncated")
    }

    private func importModuleEntry(_ reference: Reference, at index: Int) async throws {
        let object = bundle.manifest.objects[index]
        if let pin = PinnedSumName(reference.name) {
            let bytes = try await bytes(index, limit: 256, for: reference.name)
            let isNew = try await importer.modules.pin(pin, to: bytes, origin: reference.origin)
            isNew ? tally.stored(object.size) : tally.cached()
            return
        }
        guard let file = ModuleFile(reference.name) else { return }
        // Skip content that is already cached and verified without reading it, which makes a repeated import
        // fast.
        if let cached = try await importer.store.reference(file.name), cached.digest == object.digest,
            cached.verified != .unverified, cached.access == .public || reference.access == .private
        {
            tally.cached()
            return
        }
        let claim = ModuleClaim(trusting: reference)
        if let slice = try await available(index, for: reference.name) {
            let outcome = try await importer.modules.importFile(
                file, from: slice, expecting: object.digest, claim: claim, progress: tally.read)
            tally.record(file, outcome, bytes: object.size)
        } else if let outcome = try await importer.modules.adopt(file, object.digest, claim: claim) {
            tally.record(file, outcome, bytes: 0)
        }
    }

    private func bytes(_ index: Int, limit: Int64, for name: ReferenceName) async throws -> [UInt8] {
        let object = bundle.manifest.objects[index]
        guard object.size <= limit else {
            throw ImageImportError("\(name): too large (\(object.size) bytes)")
        }
        guard let slice = try await available(index, for: name) else {
            return try await importer.store.object(object.digest)?.wholeBytes(atMost: limit) ?? []
        }
        let bytes = try await FileBytes.read(slice)
        let found = Digest(object.digest.algorithm, of: bytes)
        guard found == object.digest else {
            throw StoreError.digestMismatch(expected: object.digest, found: found)
        }
        return bytes
    }

    // MARK: checksum databases

    private func importRecords() async throws {
        let (bundle, store) = (bundle, importer.store)
        for records in try await FileBytes.onThread({ BundleRecords.all(in: bundle, store: store) }) {
            guard let intake = await importer.sums.absorb(records) else {
                tally.note(
                    "the bundle has records of the checksum database \(records.database), which is not configured here"
                )
                continue
            }
            for _ in 0..<intake.kept { tally.stored(0) }
            for _ in 0..<intake.cached { tally.cached() }
            for line in intake.refused { tally.refuse(line) }
        }
    }
}

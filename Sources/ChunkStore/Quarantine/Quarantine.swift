import Logging
import Support
import Synchronization

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// The directory `quarantine/`, which holds the originals that failed verification (Sources/ChunkStore/store-format.md).
///
/// Entries change only on the index writer's thread, so they change in the same order as the index. Methods that
/// change or scan entries block.
final class Quarantine: Sendable {
    struct Item: Sendable {
        var entry: QuarantineEntry
        /// Increases whenever the blob is quarantined again.
        var generation = 0
        /// Whether its bytes were verified again since it was quarantined or the store was opened.
        var isChecked = false
        /// False if the disk refused the entry's file.
        var isSaved = true
        /// Whether the entry's file cannot be read, so that the blob's names are unknown.
        var isUnreadable = false
    }

    private static let (entrySuffix, recordSuffix, newSuffix) = (".json", ".record", ".new")
    private static let packSuffix = ".pack"

    private let layout: StoreLayout
    private let files: any FileSystem
    private let logger: Logger
    private let state = Mutex<[Digest: Item]>([:])

    init(layout: StoreLayout, files: any FileSystem, logger: Logger) {
        (self.layout, self.files, self.logger) = (layout, files, logger)
        scan()
    }

    var items: [Digest: Item] { state.withLock { $0 } }

    func item(_ digest: Digest) -> Item? { state.withLock { $0[digest] } }

    /// The packs that must not be deleted, because they contain bytes of a quarantined blob.
    var heldPacks: Set<Int64> { items.values.reduce(into: []) { $0.formUnion($1.entry.packs) } }

    /// The `kept` references of all quarantined blobs.
    var references: [Reference] { items.flatMap { $0.value.entry.references(to: $0.key) } }

    /// The path of the blob's bytes. The name is the same as in `blobs/`, so a file from a backup can be copied here.
    func file(_ digest: Digest) -> String { layout.quarantine + "/" + digest.hex }
    /// The path of the copy of a small blob's record.
    func recordFile(_ digest: Digest) -> String { file(digest) + Self.recordSuffix }
    /// The path at which the blob is rebuilt from packs.
    func newFile(_ digest: Digest) -> String { file(digest) + Self.newSuffix }
    private func entryFile(_ digest: Digest) -> String { file(digest) + Self.entrySuffix }

    /// All paths that may belong to a blob, including those of interrupted writes. The entry comes last.
    private func paths(of digest: Digest) -> [String] {
        [file(digest), newFile(digest), recordFile(digest), entryFile(digest)].flatMap {
            [$0 + Self.newSuffix, $0]
        }
    }

    /// Returns a new path for pack contents that the index does not list.
    static func newPackFile(in layout: StoreLayout) -> String {
        layout.quarantine + "/\(UInt64.random(in: 0 ... .max))" + packSuffix
    }

    /// Returns the paths that `newPackFile` has named. Blocks.
    func packFiles() -> [String] {
        fileNames().filter { $0.hasSuffix(Self.packSuffix) || $0.hasSuffix(Self.packSuffix + Self.newSuffix) }
            .map { layout.quarantine + "/" + $0 }
    }

    /// Whether there is nothing to recover or delete. Blocks.
    func isEmpty() -> Bool { items.isEmpty && fileNames().isEmpty }

    private func fileNames() -> [String] {
        do { return try files.list(layout.quarantine).sorted() } catch {
            if !error.isNotFound { logger.warning("failed to list the quarantine: \(error)") }
            return []
        }
    }

    /// Adds the files that are not known yet, and retries the entries that could not be read or written.
    func scan() {
        for name in fileNames() {
            guard let hash = Hex.decode(name.prefix { $0 != "." }),
                let algorithm = DigestAlgorithm.allCases.first(where: { $0.byteCount == hash.count }),
                let digest = try? Digest(algorithm, bytes: hash),
                paths(of: digest).contains(layout.quarantine + "/" + name), item(digest)?.isUnreadable ?? true
            else { continue }
            let found = load(digest)
            state.withLock { if $0[digest] == nil || !found.isUnreadable { $0[digest] = found } }
        }
        for (digest, item) in items where !item.isSaved { save(digest) }
    }

    private func load(_ digest: Digest) -> Item {
        var item = Item(entry: QuarantineEntry(reason: "its file does not match its digest"))
        do {
            guard let size = try files.size(at: entryFile(digest)) else { return item }
            let bytes = try files.read(0..<size, of: try files.open(entryFile(digest), .read))
            item.entry = try JSONDecoder().decode(QuarantineEntry.self, from: Data(bytes))
        } catch {
            item.isUnreadable = true
        }
        return item
    }

    /// Creates or updates a blob's entry. If the disk refuses it, it stays in memory and `scan` retries.
    func add(_ digest: Digest, reason: String, _ change: (inout QuarantineEntry) -> Void = { _ in }) {
        var item = item(digest) ?? Item(entry: QuarantineEntry(reason: reason))
        change(&item.entry)
        (item.generation, item.isChecked, item.isUnreadable) = (item.generation + 1, false, false)
        state.withLock { [item] in $0[digest] = item }
        save(digest)
    }

    func markChecked(_ digest: Digest, generation: Int) {
        state.withLock { if $0[digest]?.generation == generation { $0[digest]?.isChecked = true } }
    }

    /// Removes a name, so that it is not restored with its blob.
    func forget(_ name: ReferenceName) {
        for (digest, item) in items where item.entry.names.contains(where: { $0.name == name.text }) {
            state.withLock { $0[digest]?.entry.names.removeAll { $0.name == name.text } }
            save(digest)
        }
    }

    /// Deletes a blob's entry and files, unless it was quarantined again after `generation`.
    func remove(_ digest: Digest, generation: Int) {
        guard item(digest)?.generation == generation else { return }
        state.withLock { $0[digest] = nil }
        // The next scan finds a file that cannot be deleted now.
        for path in paths(of: digest) { try? files.unlink(path) }
        // Names that are removed later must not come back after a power failure.
        try? files.synchronizeDirectory(layout.quarantine)
    }

    /// Moves a blob's file here from `blobs/`. If that fails, the file stays there and the entry protects it.
    func moveFile(of digest: Digest) {
        do {
            // An operator may have put an intact file there.
            guard try files.size(at: file(digest)) == nil else { return }
            try files.rename(layout.blob(digest), to: file(digest))
            try files.synchronizeDirectory(layout.quarantine)
        } catch {
            if !error.isNotFound { logger.warning("failed to move \(digest) to the quarantine: \(error)") }
        }
    }

    /// Replaces a file in the quarantine atomically and durably.
    func write(_ bytes: [UInt8], to path: String) throws(FileError) {
        try Self.write(bytes, to: path, in: layout, files)
    }

    static func write(
        _ bytes: [UInt8], to path: String, in layout: StoreLayout, _ files: any FileSystem
    ) throws(FileError) {
        try makeDirectory(in: layout, files)
        let new = path + newSuffix
        do {
            let file = try files.open(new, .create)
            try files.truncate(file, to: 0)
            try files.write(bytes, to: file, at: 0)
            try files.synchronize(file)
            try files.rename(new, to: path)
        } catch {
            try? files.unlink(new)
            throw error
        }
        try files.synchronizeDirectory(layout.quarantine)
    }

    static func makeDirectory(in layout: StoreLayout, _ files: any FileSystem) throws(FileError) {
        guard try files.size(at: layout.quarantine) == nil else { return }
        try files.makeDirectory(layout.quarantine)
        try files.synchronizeDirectory(layout.root)
    }

    private func save(_ digest: Digest) {
        guard let item = item(digest) else { return }
        var isSaved = true
        do { try write(Array(try JSONEncoder().encode(item.entry)), to: entryFile(digest)) } catch {
            if item.isSaved {
                logger.error("failed to write the quarantine entry of \(digest); will retry: \(error)")
            }
            isSaved = false
        }
        state.withLock { [isSaved] in $0[digest]?.isSaved = isSaved }
    }
}

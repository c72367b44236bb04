import ChunkStore
import GoModule
import GoProxyCore
import PullThrough
import Support

import struct FoundationEssentials.Date

/// Imports a module tree, starting with the checksum database records that it contains.
struct ModuleTreeImport: Sendable {
    let tree: ModuleTree
    let access: Visibility
    let modules: ModuleImporter
    let sums: SumDBs
    let now: Date
    let tally: ImportCounters
    let hosted: HostedImport?

    func run() async throws {
        tally.begin("a module tree", total: tree.files.count)
        for records in CachedRecords.all(in: tree) {
            guard let intake = await sums.absorb(records) else {
                tally.note(
                    "skipped the imported records of the checksum database \(records.database), which is not configured on this node"
                )
                continue
            }
            tally.note(
                "\(records.database) records: \(intake.kept) added, \(intake.cached) already present, "
                    + "\(intake.refused.count) failed verification")
            // If a record fails verification, its module is still imported, but is not verified by that
            // record.
            for line in intake.refused.prefix(20) { tally.note(line) }
        }
        for (file, path) in tree.files {
            try Task.checkCancellation()
            do {
                try await importFile(file, path)
            } catch let refusal as ModuleImportError {
                tally.refuse("\(refusal)")
            } catch let error as SourceError {
                tally.refuse("\(error)")
            } catch let error as FileBytes.Failure {
                tally.refuse("\(path): \(error)")
            }
            tally.finished()
        }
    }

    private func importFile(_ file: ModuleFile, _ path: String) async throws {
        let tree = tree
        let (slice, noted) = try await FileBytes.onThread {
            (try tree.tree.file(path), tree.notedSum(of: path))
        }
        guard let slice else { return }
        let claim = ModuleClaim(from: .imported, at: now, h1: noted, access: access)
        let outcome = try await modules.importFile(file, from: slice, claim: claim, progress: tally.read)
        tally.record(file, outcome, bytes: slice.count)
        try await hosted?.add(file)
    }
}

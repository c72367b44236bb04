import ChunkStore
import Logging
import Retention
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// The file `retention.json` in the store.
struct RetentionJournalFile: Sendable {
    let environment: StoreEnvironment
    let logger: Logger

    private var path: String { environment.layout.root + "/retention.json" }

    /// Returns an empty journal if the file is missing or corrupt.
    func load() async throws -> RetentionJournal {
        let (files, path) = (environment.files, path)
        do {
            return try await environment.pool.run {
                guard let size = try files.size(at: path) else { return RetentionJournal() }
                let bytes = try files.read(0..<size, of: try files.open(path, .read))
                return try JSONDecoder().decode(RetentionJournal.self, from: Data(bytes))
            }
        } catch is DecodingError {
            logger.warning(
                "\(path) is corrupt and will be replaced; the ages of untagged manifests start again")
            return RetentionJournal()
        }
    }

    /// A failure is only logged, because a full disk must not prevent deletions.
    func save(_ journal: RetentionJournal) async {
        let path = path
        do {
            try await environment.pool.run {
                try AtomicFile.write(try JSONEncoder().encode(journal), to: path)
            }
        } catch {
            if !Task.isCancelled { logger.warning("failed to save the state of retention: \(error)") }
        }
    }
}

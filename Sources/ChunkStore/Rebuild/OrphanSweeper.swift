import Support

/// Deletes blob files that have no row in the index, which a crash or an index rebuild leaves behind. A file
/// that may be an original is left to the quarantine instead.
final class OrphanSweeper: Sendable {
    private let environment: StoreEnvironment
    private let index: StoreIndex
    /// Fires once all files orphaned by an earlier crash are deleted.
    let swept = Signal()

    init(environment: StoreEnvironment, index: StoreIndex) {
        self.environment = environment
        self.index = index
    }

    /// Lists the blob directories and has the index writer unlink every file without a row. Blocks while
    /// listing. The writer rechecks each file, so a blob that is being published is safe.
    func sweep() {
        for algorithm in DigestAlgorithm.allCases {
            let names = (try? environment.files.list(environment.layout.blobs(of: algorithm))) ?? []
            for name in names.sorted() {
                sweep(algorithm, directory: environment.layout.blobs(of: algorithm) + "/" + name)
            }
        }
        // The writer runs operations in order, so this one finishes after all deletions.
        index.writer.enqueue(
            cost: 0, delay: .zero, prepare: { _ in }, apply: { _, _ in }, visible: { _ in },
            finish: { _ in self.swept.fire() })
    }

    private func sweep(_ algorithm: DigestAlgorithm, directory: String) {
        let digests = StoreLayout.digests(algorithm, named: (try? environment.files.list(directory)) ?? [])
        do {
            let suspects = try index.readers.readHere { connection in
                try digests.filter { digest in try connection.blob(digest)?.location != .file }
            }
            for suspect in suspects { drop(suspect) }
        } catch {
            environment.logger.warning("failed to scan for leftover files", metadata: ["reason": "\(error)"])
        }
    }

    private func drop(_ digest: Digest) {
        index.writer.enqueue(
            cost: 0, delay: .zero, prepare: { _ in },
            apply: { [environment] stage, _ in
                if environment.quarantine.item(digest) != nil { return }
                if environment.originals.isOriginal(digest), try stage.connection.blob(digest) == nil {
                    environment.quarantine.add(digest, reason: "the index does not list its file")
                } else {
                    stage.dropFile(of: digest, size: 0)
                }
            }, visible: { _ in },
            finish: { result in
                if case .failure(let error) = result {
                    self.environment.logger.warning(
                        "failed to remove a leftover file", metadata: ["reason": "\(error)"])
                }
            })
    }
}

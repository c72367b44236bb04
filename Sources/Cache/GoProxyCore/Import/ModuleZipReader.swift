import ChunkStore
import GoModule
import PullThrough
import Support
import Synchronization

/// Verifies a module zip entry by entry as it arrives, and falls back to reading the whole file if that is
/// inconclusive.
package final class ModuleZipReader: PrefixObserver {
    private struct State: ~Copyable {
        var verifier: ZipVerifier
        /// The size up to which the verifier's table may grow.
        var allowance = MemoryBudget.smallInputSize
        var reservations: [MemoryBudget.Reservation] = []
    }

    private static let reservationStep: Int64 = 1 << 20

    private let module: ModuleIdentity
    private let budget: MemoryBudget?
    private let state: Mutex<State>

    /// - Parameter budget: shared by the zips that arrive at the same time. When it is exhausted, this zip is verified
    ///   from its file at the end. Nil for callers that read one zip at a time.
    package init(_ module: ModuleIdentity, budget: MemoryBudget? = nil) {
        (self.module, self.budget) = (module, budget)
        state = Mutex(State(verifier: ZipVerifier(module: module)))
    }

    package func observe(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws {
        state.withLock { state in
            state.verifier.receive(bytes)
            guard let budget else { return }
            while state.verifier.tableSize > state.allowance {
                guard let more = budget.reserveIfAvailable(Self.reservationStep) else {
                    state.verifier.discardTable()
                    break
                }
                state.reservations.append(more)
                state.allowance += Self.reservationStep
            }
            if state.verifier.tableSize == 0 { state.reservations = [] }
        }
    }

    /// Returns the report, after all bytes have been received.
    /// - Parameter file: the whole zip; nil if it could not be stored.
    /// - Throws: `InvalidZip`; `NeedsFile` if the file is needed but nil; any error from reading the file.
    package func report(_ file: FileSlice?) async throws -> ModuleZipReport {
        switch try await verdict() {
        case .read(let found): return found
        case .refused(let refusal): throw refusal
        case .needsWholeFile(let reason):
            guard let file else { throw NeedsFile(reason: reason) }
            return try await readWhole(file, because: reason)
        }
    }

    /// The zip cannot be verified without the whole file.
    package struct NeedsFile: Error {
        package let reason: String
    }

    private func verdict() async throws -> ZipVerdict {
        let size = state.withLock { $0.verifier.tableSize }
        let finish: @Sendable () -> ZipVerdict = { [self] in
            state.withLock { state in
                let verdict = state.verifier.finish()
                state.verifier.discardTable()
                state.reservations = []
                return verdict
            }
        }
        guard size > MemoryBudget.smallInputSize else { return finish() }
        return try await MemoryBudget.parsing.run(inputSize: size) { try await FileBytes.onThread(finish) }
    }

    private func readWhole(_ file: FileSlice, because reason: String) async throws -> ModuleZipReport {
        let module = module
        return try await ZipDirectory.reading(file) { directory, read in
            try directory.verify(as: module, because: reason, read: read)
        }
    }
}

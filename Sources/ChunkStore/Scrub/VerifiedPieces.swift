import Support
import Synchronization

/// The pieces of a blob's file that have been verified against its `PieceStates`, shared by all readers of the file. It
/// does not keep the file open.
final class VerifiedPieces: Sendable {
    private struct Progress {
        var intact: Set<Int> = []
        var running: [Int: Task<Bool, Never>] = [:]
    }

    /// The file's stamp and the digest's change count before the first verification.
    let stamp: FileStamp?
    let version: UInt32
    /// The time of the first verification, in milliseconds since 1970.
    let began: Int64
    private let states: PieceStates
    private let progress = Mutex(Progress())

    init(_ states: PieceStates, stamp: FileStamp?, version: UInt32, began: Int64) {
        self.states = states
        self.stamp = stamp
        self.version = version
        self.began = began
    }

    var isComplete: Bool { progress.withLock { $0.intact.count == states.ends.count } }

    /// Verifies the pieces that overlap `range`, except for those that are known to be intact.
    /// - Returns: false if a piece cannot be read or does not match its states.
    func verify(_ range: Range<Int64>, of source: FileBlobSource, on workers: BlockingPool) async -> Bool {
        let range = range.clamped(to: 0..<source.size)
        guard !range.isEmpty else { return true }
        let first = Int(range.lowerBound / PieceStates.pieceLength)
        for piece in first..<PieceStates.pieceCount(of: range.upperBound) {
            let task = progress.withLock { progress -> Task<Bool, Never>? in
                guard !progress.intact.contains(piece) else { return nil }
                let task =
                    progress.running[piece] ?? Task { await self.verify(piece, of: source, on: workers) }
                progress.running[piece] = task
                return task
            }
            if await task?.value == false { return false }
        }
        return true
    }

    private func verify(_ piece: Int, of source: FileBlobSource, on workers: BlockingPool) async -> Bool {
        let range = PieceStates.range(of: piece, size: source.size)
        let states = states
        let isIntact = try? await workers.run {
            PieceStep(try source.read(range), at: range.lowerBound, from: states.start(of: piece))
                .reaches(states.ends[piece])
        }
        progress.withLock { progress in
            progress.running[piece] = nil
            if isIntact == true { progress.intact.insert(piece) }
        }
        return isIntact == true
    }
}

internal import Gossip
internal import Support

/// The piece list that this node computes for one body. A single task hashes the pieces for all peers, and keeps
/// each digest whether or not a peer still waits for it.
final class OwnPieceList: Sendable {
    private struct Progress: Sendable {
        var list: PieceList
        /// Whether the list describes a failed transfer. Later bytes under the same key may differ.
        var isVoid: @Sendable () -> Bool
        /// The number of digests to reach, and a body that has their pieces; nil while nothing is being hashed.
        var goal: (count: Int, body: any LocalBody)?
        /// The error that has ended the last hashing.
        var failure: (any Error)?
    }

    /// How long a peer waits for all the digests that it has asked for.
    private static let fullWait = Duration.milliseconds(250)
    /// How much longer it waits for the first of them. Peers of every release allow 2 seconds in all.
    private static let firstWait = Duration.milliseconds(750)

    private let progress: Watched<Progress>

    init(_ list: PieceList, isVoid: @escaping @Sendable () -> Bool) {
        progress = Watched(Progress(list: list, isVoid: isVoid))
    }

    var isVoid: Bool { progress.value.isVoid() }
    var isHashing: Bool { progress.value.goal != nil }

    /// Hashes the first `count` pieces of `body`, and returns the list as far as it has got within a second.
    /// - Parameter known: the number of digests that the peer has.
    /// - Throws: if the body cannot be read.
    func list(upTo count: Int, of body: any LocalBody, known: Int, clock: any MonotonicClock) async throws
        -> PieceList
    {
        let isFirst = progress.update { progress in
            guard count > progress.goal?.count ?? progress.list.digests.count else { return false }
            defer { progress.goal = (count, body) }
            progress.failure = nil
            return progress.goal == nil
        }
        if isFirst { Task { await hash() } }
        let hasEnded = { (progress: Progress) in progress.goal == nil || progress.list.digests.count >= count
        }
        try await progress.wait(within: Self.fullWait, clock: clock, until: hasEnded)
        let reached = try await progress.wait(within: Self.firstWait, clock: clock) {
            hasEnded($0) || $0.list.digests.count > known
        }
        if let failure = reached.failure, reached.list.digests.count < count { throw failure }
        return reached.list
    }

    private func hash() async {
        var body = progress.value.goal?.body
        while let source = body {
            let range = nextRange
            do {
                let digest = SHA256.hash(try await source.read(range))
                let hasFailed = source.hasFailed
                body = progress.update { progress in
                    progress.list.append(digest)
                    progress.isVoid = hasFailed
                    if progress.list.digests.count >= progress.goal?.count ?? 0 { progress.goal = nil }
                    return progress.goal?.body
                }
            } catch {
                body = nil
                progress.update { progress in
                    progress.goal = nil
                    progress.failure = error
                }
            }
        }
    }

    private var nextRange: Range<Int64> {
        let list = progress.value.list
        return PieceList.range(of: list.digests.count, size: list.size)
    }
}

internal import ChunkStore
internal import CopyPlacement
internal import Logging
internal import Problems
internal import Support
internal import Synchronization

/// Counts the content in use for whose copies the zone has no room, and warns of it (Sources/Cache/copies.md).
final class SpaceShortage: Sendable {
    private struct State {
        /// The only copies that were evicted while they were in use, on the clock of the store.
        var lost: [Digest: (size: Int64, use: ContentUse)] = [:]
        /// The bytes that the last scan found no room for.
        var found: Int64 = 0
    }

    /// How soon a shortage is checked again. Content leaves use, and stores grow, without any event.
    private static let interval = Duration.seconds(60)
    private static let confirmation = Duration.seconds(15)
    private static let lostLimit = 1 << 16
    /// Allows for the small objects and the index.
    private static let overhead = 1.1

    private let view: ZoneView
    private let state = Mutex(State())

    init(view: ZoneView) { self.view = view }

    func noteLoss(of digest: Digest, size: Int64, use: ContentUse) {
        state.withLock { if $0.lost.count < Self.lostLimit { $0.lost[digest] = (size, use) } }
    }

    /// Declares this node's part of the shortage, once two scans in a row have found one.
    /// - Parameter unplaced: the bytes in use that the scan could not copy for lack of room.
    /// - Returns: the time after which to scan again, if there is a shortage.
    func noteScan(unplaced: Int64) async -> Duration? {
        // No copy displaces an only copy now, however much old content the stores have.
        guard !view.isCutOff else { return nil }
        let now = view.store.now
        let lost = state.withLock { Array($0.lost) }
        let holders = await view.holders(ofBlobs: lost.map(\.key))
        let absent = Set((try? await view.store.absentBlobs(among: lost.map(\.key))) ?? lost.map(\.key))
        let free = view.neighbors.filter { $0.locality == .local }.compactMap(\.room?.free).max() ?? 0
        let (found, previous) = state.withLock { state in
            for ((digest, entry), holders) in zip(lost, holders)
            where !holders.isEmpty || !absent.contains(digest) || !ValueRule.isInUse(entry.use, at: now) {
                state.lost[digest] = nil
            }
            // The stores have grown, and will keep the content when it returns.
            if state.lost.values.reduce(0, { $0 + $1.size }) <= free { state.lost = [:] }
            let found = state.lost.values.reduce(unplaced) { $0 + $1.size }
            return (found, exchange(&state.found, with: found))
        }
        view.declare(lacking: previous > 0 ? found : 0)
        return found == 0 ? nil : previous > 0 ? Self.interval : Self.confirmation
    }

    /// Updates the warning from the declarations of this node and its local neighbors.
    func report() async {
        let rooms = view.neighbors.filter { $0.locality == .local }.compactMap(\.room)
        let lacking = rooms.reduce(view.lacking) { min($0 + $1.lacking, StoreDeclaration.byteLimit) }
        var problem: Problem?
        if lacking > 0, !rooms.isEmpty, view.rule.copies > 1 {
            // A store takes copies only below its low watermark.
            let low = (try? await view.store.usageLevels().low) ?? 0
            let excess = rooms.reduce(max(0, view.store.usedBytes - low)) { max($0, -$1.free) }
            let space = Double(lacking + excess) * Self.overhead / max(view.store.configuration.lowWater, 0.1)
            problem = Problem(
                .zoneTooSmall,
                [
                    "copies": "\(view.rule.copies)", "size": Self.roundedUp(lacking),
                    "space": Self.roundedUp(Int64(space)),
                ])
        }
        view.logger.problems.set(problem, for: .node("room for copies"))
    }

    private static func roundedUp(_ bytes: Int64) -> String {
        bytes > 10 << 30 ? "\((bytes - 1) >> 30 + 1) GiB" : "\((bytes - 1) >> 20 + 1) MiB"
    }
}

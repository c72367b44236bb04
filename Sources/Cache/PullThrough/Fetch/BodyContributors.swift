import PeerExchange
import Support
import Synchronization

/// The sources and peers that contributed bytes to one body.
final class BodyContributors: Sendable {
    private struct State {
        var names: [String] = []
        var parts: [PartialPiece.Given] = []
    }

    private let state = Mutex(State())

    /// The contributors' display names, in the order of their first contribution.
    var names: [String] { state.withLock { $0.names } }
    /// The parts from peers that could not be verified when they were used.
    var parts: [PartialPiece.Given] { state.withLock { $0.parts } }

    func add(_ name: String) {
        state.withLock { if !$0.names.contains(name) { $0.names.append(name) } }
    }

    func add(_ parts: [PartialPiece.Given]) {
        for part in parts { add(PeerName(part.node).description) }
        state.withLock { $0.parts += parts }
    }
}

/// Remembers for a limited time the parts that peers contributed to failed downloads. They are checked once
/// the body has been downloaded successfully.
final class SuspectParts: Sendable {
    private static let lifetime = Duration.seconds(600)
    private let parts = Mutex(ExpiringCache<Digest, [PartialPiece.Given]>(limit: 64))

    func note(_ new: [PartialPiece.Given], of body: Digest, now: ContinuousClock.Instant) {
        guard !new.isEmpty else { return }
        parts.withLock { parts in
            parts.set((parts.value(for: body, now: now) ?? []) + new, for: body, until: now + Self.lifetime)
        }
    }

    func remove(_ body: Digest, now: ContinuousClock.Instant) -> [PartialPiece.Given] {
        parts.withLock { parts in
            defer { parts.remove(body) }
            return parts.value(for: body, now: now) ?? []
        }
    }
}

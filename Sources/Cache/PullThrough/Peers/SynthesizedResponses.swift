import ChunkStore
import Support
import Synchronization

/// Synthesizes responses for peers from cached content, for names that this node never fetched from upstream.
/// They are used during an upstream outage and match what this node's own clients get.
final class SynthesizedResponses: Sendable {
    struct Answer: Sendable {
        let reference: Reference
        let object: StoredObject
    }

    private let store: ChunkStore
    private let names: SharedNames
    private let clock: any MonotonicClock
    /// The responses of recent statements, kept for the peers that request their bytes next.
    private let answers = Mutex(ExpiringCache<Digest, Answer>(limit: 256))

    init(_ store: ChunkStore, _ names: SharedNames, clock: any MonotonicClock) {
        self.store = store
        self.names = names
        self.clock = clock
    }

    /// - Parameter includesPrivate: whether the peer may read private content.
    func answer(to name: ReferenceName, includesPrivate: Bool) async throws -> Answer? {
        guard let make = names.synthesizer(of: name),
            let (reference, bytes) = try await make(store, includesPrivate)
        else { return nil }
        let object = StoredObject(digest: reference.digest, size: reference.size, body: .bytes(bytes))
        let answer = Answer(reference: reference, object: object)
        answers.withLock { $0.set(answer, for: reference.digest, until: clock.now + .seconds(60)) }
        return answer
    }

    /// Returns the response with this digest that was recently synthesized for `name`.
    func recently(_ digest: Digest, as name: ReferenceName) -> Answer? {
        answers.withLock { $0.value(for: digest, now: clock.now) }.flatMap {
            $0.reference.name == name ? $0 : nil
        }
    }
}

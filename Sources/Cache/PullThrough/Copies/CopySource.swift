import ChunkStore
import Gossip
import PeerExchange
import Support

/// The neighbor from which offered copies are fetched.
///
/// Its transfers are not shared with clients, whose downloads therefore never wait for a copy or inherit its
/// restriction to one source.
package struct CopySource: Sendable {
    /// The neighbor did not deliver the bytes.
    package struct Failure: Error, CustomStringConvertible {
        package let description: String
        /// Whether further requests are pointless, because it does not respond or sends bad data.
        package var isFinal = false

        package init(_ description: String, isFinal: Bool = false) {
            (self.description, self.isFinal) = (description, isFinal)
        }
    }

    /// Waits after a request that took the given time, so that copies yield to clients.
    package typealias Pause = @Sendable (Duration) async throws -> Void

    package let peer: PeerIdentity
    /// Whether this node trusts the neighbor's statements.
    package let isTrusted: Bool
    private let network: PeerNetwork
    private let store: ChunkStore
    private let pause: Pause

    package init(_ peer: PeerIdentity, network: PeerNetwork, store: ChunkStore, pause: @escaping Pause) {
        (self.peer, self.network, self.store, self.pause) = (peer, network, store, pause)
        isTrusted = network.trustedMembers.contains(peer.id)
    }

    /// The origin of the copies.
    package var origin: Origin { PeerName(peer.id).origin }

    /// Fetches a small offered blob, and verifies it against the offered digest.
    package func bytes(of offered: Reference, limit: Int64) async throws -> [UInt8] {
        guard offered.size <= limit else { throw reject("\(offered.name) exceeds \(limit) bytes") }
        var bytes: [UInt8] = []
        try await read(offered) { piece, _ in bytes += piece }
        guard Digest(offered.digest.algorithm, of: bytes) == offered.digest else {
            throw rejectBytes(of: offered)
        }
        return bytes
    }

    /// Fetches an offered blob, verifies it against the offered digest, and passes it to `publish`. The bytes are
    /// discarded unless that publishes them.
    package func ingest(
        _ offered: Reference, observer: (any PrefixObserver)? = nil,
        publish: (Ingest) async throws -> CopyOutcome
    ) async throws -> CopyOutcome {
        // Without an expected digest, the ingest leaves a client's partial download alone, and is never parked.
        let ingest = try await store.beginIngest(size: offered.size, observer: observer)
        do {
            try await read(offered) { try await ingest.write($0, at: $1) }
            _ = try await ingest.seal(as: offered.digest)
            let outcome = try await publish(ingest)
            await ingest.abandon()
            return outcome
        } catch {
            await ingest.abandon()
            guard case StoreError.digestMismatch = error else { throw error }
            throw rejectBytes(of: offered)
        }
    }

    /// Fetches the unverified content of an immutable name that the neighbor did not offer.
    package func file(_ name: ReferenceName, limit: Int) async throws(Failure) -> PeerFile {
        guard let object = await network.whole(ContentRequest(.reference(name)), limit: limit, at: peer.id)
        else { throw Failure("the peer did not serve \(name)") }
        return PeerFile(bytes: object.bytes, metadata: object.metadata, peer: PeerName(peer.id))
    }

    /// Reports that the neighbor sent bad data, and returns the error to throw.
    package func reject(_ what: String) -> Failure {
        network.sentBadData(peer.id, what: what)
        return Failure(what, isFinal: true)
    }

    private func rejectBytes(of offered: Reference) -> Failure {
        network.reject(ContentRequest(.blob(offered.digest), under: offered.name), at: peer.id)
        return reject("digest mismatch for \(offered.name)")
    }

    private func read(_ offered: Reference, _ consume: ([UInt8], Int64) async throws -> Void) async throws {
        for start in stride(from: 0, to: offered.size, by: Int(PeerExchange.pieceLength)) {
            let range = start..<min(offered.size, start + PeerExchange.pieceLength)
            let began = network.clock.now
            let reply: PeerReply
            do {
                reply = try await network.read(range, of: offered.digest, under: offered.name, at: peer.id)
            } catch {
                throw Failure("\(error)", isFinal: true)
            }
            guard case .ok(let bytes) = reply, bytes.count == range.count else {
                throw Failure("the peer no longer serves \(offered.name)")
            }
            try await consume(bytes, start)
            try await pause(network.clock.now - began)
        }
    }
}

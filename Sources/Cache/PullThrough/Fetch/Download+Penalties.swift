import ChunkStore
import PeerExchange
import Support

/// Decides which peers are penalized, and which source is tried last next time, when a body fails
/// verification.
extension Download {
    /// - Parameters:
    ///   - signer: the peer that vouched for the bytes received from peers.
    ///   - ingest: the received bytes; nil if they were not stored.
    func wrong(_ found: Digest, signer: PeerName?, in ingest: Ingest?) async -> FetchFailure {
        await penalizeSigner(
            signer, "digest mismatch for \(request.name): the peer sent data with digest \(found)")
        suspect()
        request.sources.first { contributors.names == [$0.member.name] }?.member.sentBadData()
        if let ingest { await clearSuspected(by: ingest) }
        return coordinator.reportDigestMismatch(contributors.names, about: request.name, found: found)
    }

    /// Tells the peers that may have sent bad data, and penalizes the one that vouched for it, unless others also
    /// contributed bytes.
    func penalizeSigner(_ signer: PeerName?, _ what: String) async {
        guard let peers = coordinator.peers else { return }
        let names = contributors.names
        let senders = peers.members.map(\.name).filter { names.contains($0.description) }
        if let ask = request.peers?.ask {
            for sender in senders { peers.reject(ask, at: sender) }
        }
        guard let signer, names == [signer.description] else { return }
        await peers.sentBadData(signer, what: what)
    }

    private func isSource(_ name: String) -> Bool { request.sources.contains { $0.member.name == name } }

    /// It is impossible to tell which of several sources sent the bad data, so the first is tried last next
    /// time, until one source delivers the whole body. If anything else contributed bytes, no source is
    /// suspected: the next attempt excludes those contributors.
    func suspect() {
        let names = contributors.names
        guard let expected = request.expected, let first = names.first, names.allSatisfy(isSource) else {
            return
        }
        coordinator.wrongAnswers.note(first, for: expected)
    }

    /// If a single source sent the whole bad body, clears the peers that sent the same bytes: they got them
    /// from that source.
    private func clearSuspected(by ingest: Ingest) async {
        guard let expected = request.expected, contributors.names.count == 1,
            contributors.names.allSatisfy(isSource)
        else {
            return
        }
        var left: [PartialPiece.Given] = []
        for part in coordinator.suspectParts.remove(expected, now: clock.now) {
            if let bytes = try? await ingest.read(part.range), part.isOf(bytes) { continue }
            left.append(part)
        }
        coordinator.suspectParts.note(left, of: expected, now: clock.now)
    }

    /// Penalizes the peers whose earlier parts differ from the complete, verified body.
    func judgeSuspected(by ingest: Ingest) async {
        let suspected =
            arriving.drainSuspected()
            + (request.expected.map { coordinator.suspectParts.remove($0, now: clock.now) } ?? [])
        var named: Set<PeerName> = []
        for part in suspected {
            let peer = PeerName(part.node)
            guard !named.contains(peer), let bytes = try? await ingest.read(part.range), !part.isOf(bytes)
            else { continue }
            named.insert(peer)
            await coordinator.peers?.sentBadData(
                peer,
                what:
                    "the peer sent corrupt data for \(request.name) in the range starting at byte \(part.range.lowerBound)"
            )
        }
    }
}

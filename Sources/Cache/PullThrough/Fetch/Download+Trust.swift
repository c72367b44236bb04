import PeerExchange
import Support
import Synchronization

/// Tracks whether a download's bytes may be sent without the verification of the whole body, as a range is. That holds
/// for the bytes of servers and of trusted peers.
extension Download {
    /// How long a node remembers that a parked download has only trusted bytes.
    private static let trustLifetime = Duration.seconds(7 * 86_400)

    /// Is true before the first such byte can be read.
    var hasUntrustedBytes: Bool {
        guard let peers = coordinator.peers else { return false }
        guard let own = state.withLock({ $0.vouchers }), let signers = arriving.vouchers else { return true }
        return !own.union(signers.map(PeerName.init)).allSatisfy(peers.trusts)
    }

    /// Records on whose word the next bytes are taken. Call it before they are written.
    /// - Parameter peer: nil if nobody vouches for them.
    func relies(on peer: PeerName?) {
        state.withLock { state in
            if let peer { state.vouchers?.insert(peer) } else { state.vouchers = nil }
        }
    }

    /// Passes the trust in the bytes on to the download that resumes them. The store does not record their senders.
    func rememberTrust(in digest: Digest) {
        guard coordinator.peers != nil else { return }
        let isTrusted = !hasUntrustedBytes
        coordinator.trustedRemains.withLock { remains in
            // Another download of the blob may have parked its bytes too.
            let wasTrusted = remains.value(for: digest, now: clock.now) ?? true
            remains.set(isTrusted && wasTrusted, for: digest, until: clock.now + Self.trustLifetime)
        }
    }

    func inheritTrust(in digest: Digest, hasRemains: Bool) {
        let isTrusted = coordinator.trustedRemains.withLock { remains in
            defer { remains.remove(digest) }
            return remains.value(for: digest, now: clock.now) ?? false
        }
        if hasRemains, !isTrusted { relies(on: nil) }
    }
}

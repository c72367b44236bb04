import Gossip
import NodeTrust

/// Additions to this node's `MemberLedger` from a trusted source.
struct LedgerNews: Sendable {
    var vouchers: [Voucher] = []
    var signers: [MemberKey] = []
    var activeSigners: [MemberKey] = []
    var untrusted: [NodeID] = []
}

extension LedgerNews {
    /// Returns nil unless the peer has sent a voucher.
    init?(_ reply: PeerClientQuery.Reply, tag: ClientTag) {
        guard let voucher = reply.voucher else { return nil }
        vouchers = [voucher.value]
        guard let ledger = reply.ledger, ledger.tag == tag else { return }
        vouchers += ledger.vouchers.map(\.value)
        signers = ledger.signers.map(\.value)
        activeSigners = ledger.activeSigners.map(\.value)
        untrusted = ledger.untrusted.map(\.value)
    }
}

import Gossip

/// A member's record of the members that were trusted before and beside it (Sources/Fleet/state-formats.md). It keeps
/// client nodes working after the members that they know are gone.
package struct MemberLedger: Codable, Sendable, Equatable {
    /// Beyond this number, a signer counts only while it is a member.
    package static let signerLimit = 512

    package let tag: ClientTag
    /// The keys whose logins the member accepts, the oldest first.
    package private(set) var signers: [WireText<MemberKey>] = []
    /// One voucher of each issuer, on a shortest chain from that issuer to the member.
    package private(set) var vouchers: [WireText<Voucher>] = []

    package init(tag: ClientTag) { self.tag = tag }

    package mutating func add(signers added: [MemberKey]) {
        var seen = Set(signers.map(\.value.node))
        let new = added.filter { seen.insert($0.node).inserted }.map(WireText.init)
        signers = Array((signers + new).prefix(Self.signerLimit))
    }

    /// - Parameters:
    ///   - added: vouchers from a trusted source. Invalid ones are ignored.
    ///   - owner: the member that keeps this ledger.
    ///   - current: the issuers that go first if there are too many.
    package mutating func add(vouchers added: [Voucher], owner: NodeID, current: Set<NodeID>) {
        let kept = vouchers.map(\.value)
        let all =
            kept + added.prefix(Voucher.limit + 1).filter { !kept.contains($0) && $0.isSigned(for: tag) }
        let ranked = all.filter { current.contains($0.issuer) } + all.filter { !current.contains($0.issuer) }
        var chosen: [Voucher] = []
        var reached: Set<NodeID> = [owner]
        var subjects = reached
        while !subjects.isEmpty {
            let level = ranked.filter {
                subjects.contains($0.subject.node) && reached.insert($0.issuer).inserted
            }
            chosen += level
            subjects = Set(level.map(\.issuer))
        }
        vouchers = chosen.prefix(Voucher.limit).map(WireText.init)
    }
}

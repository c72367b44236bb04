import Gossip

/// A member's record of the members that were trusted before and beside it (Sources/Fleet/state-formats.md). It keeps
/// client nodes working after the members that they know are gone.
package struct MemberLedger: Codable, Sendable, Equatable {
    /// The most entries of each list of keys.
    package static let keyLimit = 256

    package let tag: ClientTag
    /// The first members that were trusted. Their signatures count after they are gone.
    package private(set) var signers: [WireText<MemberKey>] = []
    /// The same for the later members whose signature a client node has shown. Short-lived members do not fill this list.
    package private(set) var activeSigners: [WireText<MemberKey>] = []
    /// The members whose trust was withheld when they were last seen.
    package private(set) var untrusted: [WireText<NodeID>] = []
    /// One voucher of each issuer, on a shortest chain from that issuer to the member.
    package private(set) var vouchers: [WireText<Voucher>] = []

    package init(tag: ClientTag) { self.tag = tag }

    package func hasSigner(_ node: NodeID) -> Bool {
        (signers + activeSigners).contains { $0.value.node == node }
    }

    package mutating func add(signers added: [MemberKey]) {
        signers = Array((signers + unknown(among: added)).prefix(Self.keyLimit))
    }

    package mutating func add(activeSigners added: [MemberKey]) {
        activeSigners = (activeSigners + unknown(among: added)).suffix(Self.keyLimit)
    }

    private func unknown(among keys: [MemberKey]) -> [WireText<MemberKey>] {
        var seen = Set((signers + activeSigners).map(\.value.node))
        return keys.filter { seen.insert($0.node).inserted }.map(WireText.init)
    }

    /// - Parameter trusted: the members that have the trust now.
    package mutating func add(untrusted added: [NodeID], trusted: Set<NodeID>) {
        var seen = trusted
        let all = (untrusted.map(\.value) + added).filter { hasSigner($0) && seen.insert($0).inserted }
        untrusted = all.suffix(Self.keyLimit).map(WireText.init)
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

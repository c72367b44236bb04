import Synchronization

/// The memory that a server spends on input from senders that it does not know yet
/// (docs/reference/http.md#input-from-unknown-senders).
///
/// A connection that needs more than `RequestReader.allowance` claims the whole rest of its request, so a granted claim
/// never waits for another. A claim that does not fit waits, and its connection reads nothing meanwhile.
package final class InputBudget: Sendable {
    package typealias Address = ConnectionCounter.AddressKey?

    package final class Claim: Sendable {
        fileprivate let address: Address
        fileprivate let bytes: Int
        fileprivate let onGrant: @Sendable (Claim) -> Void

        fileprivate init(address: Address, bytes: Int, onGrant: @escaping @Sendable (Claim) -> Void) {
            self.address = address
            self.bytes = bytes
            self.onGrant = onGrant
        }
    }

    private struct State {
        var granted: Set<ObjectIdentifier> = []
        var used = 0
        var usedByAddress: [Address: Int] = [:]
        /// By address, the smallest claim first.
        var waiting: [Address: [Claim]] = [:]

        mutating func grant(_ claim: Claim) {
            granted.insert(ObjectIdentifier(claim))
            add(claim.bytes, at: claim.address)
        }

        mutating func add(_ bytes: Int, at address: Address) {
            used += bytes
            let sum = usedByAddress[address, default: 0] + bytes
            usedByAddress[address] = sum > 0 ? sum : nil
        }

        mutating func stopWaiting(_ claim: Claim) {
            waiting[claim.address]?.removeAll { $0 === claim }
            if waiting[claim.address]?.isEmpty == true { waiting[claim.address] = nil }
        }
    }

    private let total: Int
    /// The most that one address can have, and the amount that is kept for the addresses that have nothing.
    private let share: Int
    private let state = Mutex(State())

    /// - Parameter total: in bytes.
    package init(total: Int) {
        self.total = total
        share = total / 4
    }

    /// Claims memory until `release`. A claim that exceeds the share of an address counts as that share.
    /// - Parameter onGrant: called on any thread when a claim that had to wait is granted.
    package func claim(_ bytes: Int, for address: Address, onGrant: @escaping @Sendable (Claim) -> Void) -> (
        claim: Claim, isGranted: Bool
    ) {
        let claim = Claim(address: address, bytes: min(bytes, share), onGrant: onGrant)
        return state.withLock { state in
            if fits(claim, in: state) {
                state.grant(claim)
                return (claim, true)
            }
            let place = state.waiting[address]?.lastIndex { $0.bytes <= claim.bytes }.map { $0 + 1 }
            state.waiting[address, default: []].insert(claim, at: place ?? 0)
            return (claim, false)
        }
    }

    /// Ends a claim, whether it was granted or not. The memory goes first to the address that has the least.
    package func release(_ claim: Claim) {
        let granted: [Claim] = state.withLock { state in
            guard state.granted.remove(ObjectIdentifier(claim)) != nil else {
                state.stopWaiting(claim)
                return []
            }
            state.add(-claim.bytes, at: claim.address)
            var granted: [Claim] = []
            while let next = nextClaim(in: state) {
                state.stopWaiting(next)
                state.grant(next)
                granted.append(next)
            }
            return granted
        }
        for claim in granted { claim.onGrant(claim) }
    }

    /// Returns whether another claim waits for the memory of this one, and not only for that of its own address.
    package func isWanted(_ claim: Claim) -> Bool {
        state.withLock { state in
            state.waiting.contains { address, claims in
                address == claim.address || claims.first.map { fitsShare($0, in: state) } == true
            }
        }
    }

    private func nextClaim(in state: State) -> Claim? {
        func rank(_ claim: Claim) -> (Int, Int) { (state.usedByAddress[claim.address] ?? 0, claim.bytes) }
        return state.waiting.values.compactMap(\.first).filter { fits($0, in: state) }
            .min { rank($0) < rank($1) }
    }

    private func fits(_ claim: Claim, in state: State) -> Bool {
        let limit = state.usedByAddress[claim.address] == nil ? total : total - share
        return state.used + claim.bytes <= limit && fitsShare(claim, in: state)
    }

    private func fitsShare(_ claim: Claim, in state: State) -> Bool {
        state.usedByAddress[claim.address, default: 0] + claim.bytes <= share
    }
}

import ChunkStore
import PeerExchange
import Support

extension PeerStatement {
    /// The origin of a reference that is based on this statement.
    package var origin: Origin { .peers(signers.map(\.text)) }
}

extension StatementRules.Cached {
    init(_ reference: Reference) {
        self.init(checked: reference.checked, isFromPeers: reference.isFromPeers)
    }
}

/// Operations on lists received from peers.
package enum PeerLists {
    /// Returns the lines that occur in at least two of the lists, or nil if there are none.
    package static func sharedLines(_ lists: [[UInt8]]) -> [UInt8]? {
        let end = UInt8(ascii: "\n")
        var seen: Set<ArraySlice<UInt8>> = []
        var shared: Set<ArraySlice<UInt8>> = []
        for list in lists {
            let lines = Set(list.split(separator: end))
            shared.formUnion(seen.intersection(lines))
            seen.formUnion(lines)
        }
        guard !shared.isEmpty else { return nil }
        return lists.flatMap { $0.split(separator: end) }.flatMap { line in
            shared.remove(line).map { $0 + [end] } ?? []
        }
    }
}

extension FetchCoordinator {
    /// Returns whether a reference from peers' statements may be stored. Upstream may have recovered while
    /// the peers were queried.
    func mayKeep(stated: Reference) async -> Bool {
        do {
            let cached = try await store.reference(stated.name)
            return cached.map { StatementRules.Cached($0).yields(to: stated.checked) } ?? true
        } catch {
            return false
        }
    }
}

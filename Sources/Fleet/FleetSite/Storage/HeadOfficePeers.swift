import FleetModel
import Gossip

extension Roles {
    /// The inventory grants access to private content, so the role `rollout` alone is not enough to replicate it.
    static let headOffice: Roles = [.rollout, .private]
}

extension FleetEnvironment {
    /// The inventory as head office nodes exchange it, with the secrets of its sites.
    package struct InventoryExchange: Sendable {
        package var isEmpty: @Sendable () -> Bool = { true }
        package var digest: @Sendable () -> [UInt8] = { [] }
        package var exported: @Sendable () -> [UInt8] = { [] }
        package var merge: @Sendable ([UInt8]) async throws -> Void = { _ in }
    }

    var hasHeadOfficeRoles: Bool { cluster?.gossip.roles.contains(.headOffice) == true }

    /// The other nodes of this head office, also unreachable ones. Without an inventory, signers are independent.
    var headOfficePeers: [MemberView] {
        guard hasHeadOfficeRoles, !inventoryExchange.isEmpty() else { return [] }
        return cluster?.gossip.members.filter { $0.roles.contains(.headOffice) } ?? []
    }

    func isHeadOfficePeer(_ node: NodeID) -> Bool { headOfficePeers.contains { $0.node == node } }
}

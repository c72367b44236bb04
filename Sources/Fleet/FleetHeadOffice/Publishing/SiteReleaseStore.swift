import FleetModel
import FleetPlan
import FleetSite
import Gossip
import Logging
import PeerExchange
import Support

/// Keeps the `ReleaseLedger` in the file `fleet/site-releases`, and decides whose reports count for which site.
final class SiteReleaseStore: Sendable {
    private static let enrolledPrefix = "site:"

    private let ledger: Watched<ReleaseLedger>
    private let site: SiteService
    private let file: StateFile
    private let logger: Logger
    /// What the file has.
    private let saved: Watched<ReleaseLedger>

    /// Blocks.
    init(directory: String, site: SiteService, logger: Logger) {
        self.site = site
        self.logger = logger
        file = StateFile("\(directory)/site-releases", usesReserve: true)
        var known = ReleaseLedger()
        do { if let bytes = try file.read() { known = try ReleaseLedger(parsing: bytes) } } catch {
            logger.error("failed to read \(file.path); the sites' nodes report their records again: \(error)")
        }
        ledger = Watched(known)
        saved = Watched(known)
    }

    private var environment: FleetEnvironment { site.environment.value }

    /// Returns nil unless the site of the node is proven. A record can roll a site back, so a claimed name is not enough.
    private func key(of node: NodeID, claiming name: String) -> String? {
        let current = environment
        if let record = current.inventory.site(ofNode: "\(node)") { return Self.enrolledPrefix + record.id }
        let members = current.members.filter { $0.state != .left }
        guard let member = members.first(where: { $0.node == node }) else { return nil }
        let zone = member.zone
        let neighbors = members.count { $0.zone == zone && $0.node != node }
        let isTrusted = StatementTrust.trusts(
            member.roles, isNeighbor: true, neighborCount: max(1, neighbors))
        return isTrusted ? "zone:\(zone.text)/\(name)" : nil
    }

    /// Takes the records of a report that has been accepted, and returns those that its node has missed.
    /// - Parameters:
    ///   - report: with the site as the inventory has it.
    ///   - published: this node's rollouts.
    func exchange(_ report: NodeReport, of node: NodeID, published: [String: PublishedRollout]) -> (
        missed: [String: ReleaseRecord], hasOtherRollbacks: Bool
    ) {
        guard let key = key(of: node, claiming: report.site.name) else { return ([:], false) }
        let own = environment.node.key.id
        let lists = site.library.lists.value.values.filter { $0.signer == own }.map(\.rollout)
        return ledger.update { ledger in
            let rollbacks = ledger.records(ofSite: key).compactMapValues(\.rollback)
            ledger.add(report, ofSite: key, lists: lists) {
                published[$1.name]?.canRestore($0, beside: $1) == true
            }
            return (
                ledger.news(for: report, ofSite: key),
                rollbacks != ledger.records(ofSite: key).compactMapValues(\.rollback)
            )
        }
    }

    var encoded: [UInt8] { ledger.value.encoded }

    /// Adds the records of another head office node.
    func merge(_ bytes: [UInt8]) throws {
        let other = try ReleaseLedger(parsing: bytes)
        ledger.update { $0.merge(other) }
    }

    /// Writes the file if a record has changed. It then leaves out the sites that were removed.
    func save() async {
        guard ledger.value != saved.value else { return }
        let inventory = environment.inventory
        let enrolled = Set(inventory.sites.values.map { Self.enrolledPrefix + $0.id })
        let current = ledger.update { ledger in
            // An inventory without sites may be one that could not be read.
            ledger.removeSites {
                !enrolled.isEmpty && $0.hasPrefix(Self.enrolledPrefix) && !enrolled.contains($0)
            }
            return ledger
        }
        // After a failure, the next change tries again.
        saved.update { $0 = current }
        do { try await file.save(current.encoded) } catch {
            logger.error("failed to save the records of sites: \(error)")
        }
    }
}

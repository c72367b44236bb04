import FleetProblems
import Problems
import Support

extension FleetStatus {
    /// The state of a head office node's recovery after a restore or a reverted snapshot (docs/fleet/backup.md).
    package struct Recovery: Codable, Sendable, Equatable {
        package struct Change: Codable, Sendable, Equatable {
            package enum Kind: String, Codable, Sendable { case removal, rollout, setting }

            package let id: String
            package let kind: Kind
            package var description: String
            package let returnedBy: String
        }

        /// How long this node still accepts receipts and lists. Nil if recovery is closed.
        package var secondsLeft: Int?
        /// The changes that wait for an operator's decision.
        package var pending: [Change]
        /// Some of the nodes whose receipts or lists were refused, because recovery is closed.
        package var refused: [String]

        /// Returns nil in normal operation.
        package init?(secondsLeft: Int?, pending: [Change], refused: [String]) {
            guard secondsLeft != nil || !pending.isEmpty || !refused.isEmpty else { return nil }
            self.secondsLeft = secondsLeft
            self.pending = pending
            self.refused = refused
        }

        /// Describes an open recovery.
        package var notice: String? {
            secondsLeft.map { seconds in
                let hours = (seconds + 3599) / 3600
                return
                    "recovery is open for \(pluralize(hours, "more hour")), and accepts nodes from any backup of "
                    + "this head office; once all sites have reported, run edgenode fleet recover --close"
            }
        }

        package var refusalProblem: Problem? {
            refused.isEmpty
                ? nil : Problem(.returnedChangesRefused, ["nodes": refused.joined(separator: ", ")])
        }

        private var pendingProblem: Problem? {
            guard !pending.isEmpty else { return nil }
            let removals = pending.count { $0.kind == .removal }
            guard removals > 0 else { return Problem(.returnedChangesPending, ["count": "\(pending.count)"]) }
            return Problem(
                .returnedRemovalsPending, ["count": "\(pending.count)", "removals": "\(removals)"])
        }

        package var problems: [Problem] { [pendingProblem, refusalProblem].compactMap(\.self) }

        /// Replaces the descriptions of the changes that `isHidden` selects.
        package mutating func hide(behind placeholder: String, where isHidden: (Change.Kind) -> Bool) {
            for index in pending.indices where isHidden(pending[index].kind) {
                pending[index].description = placeholder
            }
        }
    }
}

extension InventoryIndex {
    /// Names the subject of a removal from this inventory, because the names in a receipt are only claims.
    package func status(of change: ReturnedChange, id: String) -> FleetStatus.Recovery.Change {
        func name(ofSite id: String) -> String { inventory.sites[id]?.value.name ?? id }
        var (kind, text) = (FleetStatus.Recovery.Change.Kind.rollout, change.list?.summary ?? "")
        if let field = change.setting?.write.value {
            let owner = field.owner == "all" ? "all sites" : name(ofSite: field.owner)
            let key = field.name.trimmingPrefix(ReceiptReview.settingPrefix)
            kind = .setting
            text = "for \(owner): " + (field.text.map { "set \(key) = \($0)" } ?? "unset \(key)")
        } else if let authority = change.authority {
            kind = .setting
            text = "for \(name(ofSite: authority.site)): replace the site's CA"
        } else if let removal = change.removal {
            kind = .removal
            switch removal.kind {
            case .site: text = "remove the site \(name(ofSite: removal.id))"
            case .member:
                let member = inventory.members[removal.id]?.value
                text = "remove the node \(member?.node.name ?? "") of \(name(ofSite: member?.site ?? ""))"
            case .token:
                text = "revoke the token \(removal.id.prefix(12))"
                if case .site(let site)? = inventory.tokens[removal.id]?.value.scope {
                    text += " of \(name(ofSite: site))"
                }
            }
        }
        return FleetStatus.Recovery.Change(id: id, kind: kind, description: text, returnedBy: change.source)
    }
}

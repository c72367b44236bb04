import FleetModel
import FleetProblems
import Problems
import Support

/// Why a list that an uplink has offered is not accepted.
package struct ListRejection: Sendable, Equatable {
    package let serial: UInt64
    package let reason: String
    let untrustedSigner: String?

    /// - Parameter untrustedSigner: the signer's key, if the reason is that the node does not trust it.
    package init(serial: UInt64, reason: String, untrustedSigner: String? = nil) {
        self.serial = serial
        self.reason = reason
        self.untrustedSigner = untrustedSigner
    }
}

/// Remembers rejected lists for a while. The node reports their serials until then, so that they are not offered again.
struct RejectedLists: Sendable {
    /// In intervals.
    private static let lifetime = 10
    /// After this many refusals the cause is the list, and not an outage.
    private static let refusalLimit = 3

    private var lists: [String: (rejection: ListRejection, end: ContinuousClock.Instant)] = [:]
    /// How often in a row each list was refused although the report before it was accepted.
    private var refusals: [String: Int] = [:]
    private var isRelay = false

    var byName: [String: ListRejection] { lists.mapValues(\.rejection) }

    /// The node's own report has each rejection as a failed rollout, which does not show that its sites lack the list too.
    var problems: [Problem] {
        guard isRelay else { return [] }
        return byName.sorted { $0.key < $1.key }.map { name, rejection in
            guard let signer = rejection.untrustedSigner else {
                return Problem(.rolloutNotRelayed, subject: name, ["reason": rejection.reason])
            }
            return Problem(.relayedSignerUntrusted, subject: name, ["signer": signer])
        }
    }

    mutating func record(_ fetched: FetchedLists, _ step: inout LinkStep) {
        for name in fetched.accepted { lists[name] = nil }
        let earlier = exchange(&refusals, with: [:])
        var rejected = fetched.rejected
        for (name, rejection) in fetched.refused {
            let count = earlier[name, default: 0] + 1
            if count < Self.refusalLimit { refusals[name] = count } else { rejected[name] = rejection }
        }
        for (name, rejection) in rejected.sorted(by: { $0.key < $1.key }) {
            if lists[name] == nil {
                step.add(.log(.warning, "rollout \(name) is not accepted: \(rejection.reason)"))
                guard lists.count < Rollout.countLimit else { continue }
            }
            lists[name] = (rejection, step.now + step.view.interval * Self.lifetime)
        }
    }

    mutating func expire(_ step: inout LinkStep) {
        isRelay = step.view.isRelay
        lists = lists.filter { !step.hasReached($0.value.end) }
    }

    mutating func removeAll() { lists = [:] }
}

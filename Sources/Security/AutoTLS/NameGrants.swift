import Certificates
import Gossip
import Support

/// The names and addresses that the built-in CA may certify for each node key (docs/access.md).
package struct NameGrants: Codable, Equatable, Sendable {
    package struct Member: Codable, Equatable, Sendable {
        /// The name that the node chose. It is for display only.
        package var name: String?
        package private(set) var granted: [HostName] = []
        /// The names of a certificate that the CA issued without a grant on record, as release 0.3.0 did.
        package private(set) var inherited: [HostName] = []
        /// The names that the operator withdrew or declined. They are neither inherited nor pending.
        package private(set) var withdrawn: [HostName] = []
        /// The names of the node's last request that need a grant.
        var requested: [HostName] = []
        /// The pins of the TLS keys whose certificates from release 0.3.0 the node has presented.
        var legacyKeys: [String] = []
        /// True once certificates from release 0.3.0 no longer count, so that a node cannot hold one back until after
        /// the operator's review.
        var isMigrated: Bool?
        /// Whether the names have changed since the node's last request.
        var needsRenewal = false

        package var allowed: [HostName] { granted + inherited }
        package var pending: [HostName] { Set(requested).subtracting(allowed + withdrawn).sorted() }

        package mutating func grant(_ hosts: [HostName]) {
            remove(hosts)
            granted = Set(granted + hosts).sorted()
        }

        package mutating func withdraw(_ hosts: [HostName]) {
            remove(hosts)
            withdrawn = Set(withdrawn + hosts).sorted()
            if pending.isEmpty { isMigrated = true }
        }

        private mutating func remove(_ hosts: [HostName]) {
            for list in [\Self.granted, \.inherited, \.withdrawn] {
                self[keyPath: list].removeAll { hosts.contains($0) }
            }
            needsRenewal = true
        }

        /// - Returns: the names that were added.
        mutating func inherit(_ hosts: [HostName]) -> [HostName] {
            let added = Set(hosts).subtracting(allowed + withdrawn).sorted()
            inherited = (inherited + added).sorted()
            return added
        }
    }

    /// The pending names that can be granted in one step, because no other node has or requests them.
    package struct Batch {
        /// By node key.
        package let hosts: [String: [HostName]]

        /// Identifies the batch, so that a node cannot add a name between the operator's review and the grant.
        package var id: String {
            let lines = hosts.map { "\($0) \($1.listed)\n" }.sorted()
            return String("\(Digest(of: Array(lines.joined().utf8)))".suffix(32))
        }
    }

    /// By node key.
    package private(set) var members: [String: Member] = [:]

    package subscript(node: NodeID) -> Member {
        get { members["\(node)"] ?? Member() }
        set { members["\(node)"] = newValue }
    }

    package var batch: Batch {
        var claims: [HostName: Int] = [:]
        for host in members.values.flatMap({ $0.allowed + $0.pending }) { claims[host, default: 0] += 1 }
        return Batch(
            hosts: members.mapValues { $0.pending.filter { claims[$0] == 1 } }.filter { !$1.isEmpty })
    }

    package mutating func grant(_ batch: Batch) {
        for (node, hosts) in batch.hosts { members[node]?.grant(hosts) }
    }

    /// Makes all members renew their certificates, after a change of the CA or of the shared names.
    mutating func renewAll() {
        for node in members.keys { members[node]?.needsRenewal = true }
    }

    /// A certificate from release 0.3.0 names no node, so it belongs to the first one that presents it.
    /// - Returns: false if that was another node, or if this one has been migrated.
    mutating func claim(legacyKey pin: String, for node: NodeID) -> Bool {
        guard self[node].isMigrated != true else { return false }
        if !members.values.contains(where: { $0.legacyKeys.contains(pin) }) {
            self[node].legacyKeys.append(pin)
        }
        return self[node].legacyKeys.contains(pin)
    }
}

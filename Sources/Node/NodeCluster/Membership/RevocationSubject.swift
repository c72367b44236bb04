import Gossip
import NodeTrust
import Problems
import Support

/// The node or invitation that `edgenode cluster revoke` removes from a cluster.
package enum RevocationSubject: Hashable, Sendable {
    case node(NodeID)
    case invitation(InvitationSerial)

    /// The minimum length of a key prefix in characters.
    private static let shortest = 8

    /// A node that the user can refer to, as `edgenode peers` shows it.
    package struct Known {
        package var node: String
        package var name: String?

        package init(node: String, name: String? = nil) {
            (self.node, self.name) = (node, name)
        }

        /// Whether the text is the node's name, or a long enough prefix of its key.
        package func matches(_ text: String) -> Bool {
            let start = text.hasPrefix(NodeID.prefix) ? text : NodeID.prefix + text
            return name == text
                || start.utf8.count >= NodeID.prefix.utf8.count + RevocationSubject.shortest
                    && node.hasPrefix(start)
        }
    }

    /// Parses a public key, a serial, a token, a node name or a key prefix.
    /// - Parameters:
    ///   - admission: the enrollment of the cluster that a token must belong to.
    ///   - known: returns the nodes to search. Called only for a name or a key prefix.
    /// - Throws: `CommandFailure.usage` listing the accepted forms.
    package init(_ text: String, _ admission: ClusterEnrollment, known: () async throws -> [Known])
        async throws
    {
        if let node = try? NodeID(parsing: text) {
            self = .node(node)
        } else if let serial = InvitationSerial(parsing: text) {
            self = .invitation(serial)
        } else if PastedToken.contains(ClusterToken.prefix, in: text) {
            self = .invitation(try admission.serial(of: try ClusterToken(parsing: text)))
        } else if PastedToken.contains(ClientToken.prefix, in: text) {
            self = .invitation(try admission.serial(of: try ClientToken(parsing: text)))
        } else {
            self = .node(try Self.node(text, among: try await known()))
        }
    }

    /// Returns the member with the given name, public key or key prefix.
    package static func member(_ text: String, of report: ClusterSummary) throws(CommandFailure) -> NodeID {
        try node(text, among: report.members)
    }

    private static func node(_ text: String, among known: [Known]) throws(CommandFailure) -> NodeID {
        let named = known.filter { $0.name == text }
        guard named.count < 2 else {
            let keys = named.map(\.node).sorted().abbreviatedList(limit: 16)
            throw CommandFailure(
                .usage, "\(named.count) nodes are named \"\(text)\"; specify the node by its key: \(keys)")
        }
        if let node = named.first.flatMap({ try? NodeID(parsing: $0.node) }) { return node }
        let start = text.hasPrefix(NodeID.prefix) ? text : NodeID.prefix + text
        guard start.utf8.count >= NodeID.prefix.utf8.count + shortest else {
            throw CommandFailure(
                .usage,
                "\"\(text)\" is not a node name, a public key, a key prefix of at least \(shortest) characters, an invitation's serial number or a join token"
            )
        }
        let found = Set(
            known.filter { $0.node.hasPrefix(start) }.compactMap { try? NodeID(parsing: $0.node) })
        guard let node = found.first, found.count == 1 else {
            throw CommandFailure(
                .usage,
                found.isEmpty
                    ? "no known peer has the name or key prefix \"\(text)\"; specify the full key, an invitation's serial number or the join token"
                    : "the keys of \(found.count) nodes begin with \"\(text)\"; specify a longer prefix"
            )
        }
        return node
    }
}

extension ClusterSummary {
    /// All members, including this node.
    package var members: [RevocationSubject.Known] {
        peers.map { .init(node: $0.node, name: $0.name) } + [.init(node: node, name: name)]
    }
}

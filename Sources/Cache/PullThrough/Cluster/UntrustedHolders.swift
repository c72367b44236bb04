/// The peers that have a name cached, but whose statements are not sufficient.
public struct UntrustedHolders: Sendable, Equatable, CustomStringConvertible {
    /// What makes a node trust a peer on its own.
    package enum Remedy: Sendable {
        case trustZone
        case grantResolver
        case editMemberList
    }

    private let labels: [String]
    private let disagree: Bool
    private let remedy: Remedy

    /// Returns nil if all of the peers are trusted.
    init?(_ answers: [PeerAnswer]) {
        // Trust in a zone has the widest effect, so that remedy comes first.
        let untrusted = answers.filter { $0.remedy != nil }.sorted {
            ($0.remedy == .trustZone ? 0 : 1, $0.label) < ($1.remedy == .trustZone ? 0 : 1, $1.label)
        }
        guard let remedy = untrusted.first?.remedy else { return nil }
        self.remedy = remedy
        labels = untrusted.map(\.label)
        disagree = Set(untrusted.map(\.statement.observation.answer)).count > 1
    }

    public var description: String {
        let reason =
            labels.count == 1
            ? "a single peer is not trusted"
            : disagree
                ? "the peers do not agree on its digest" : "fewer than two of them got it from an upstream"
        let advice =
            switch remedy {
            case .trustZone:
                "to trust the members of a zone, run `edgenode cluster trust` on the node with the cluster's root key"
            case .grantResolver:
                "to trust one peer alone, run `edgenode cluster grant \(labels[0]) resolver` on the node with the cluster's root key"
            case .editMemberList:
                "to trust one peer alone, add \"resolver\" to the roles in the [[cluster.member]] table of \(labels[0])"
            }
        let verb = labels.count == 1 ? "has" : "have"
        return "\(labels.joined(separator: " and ")) \(verb) it cached, but \(reason): \(advice)"
    }
}

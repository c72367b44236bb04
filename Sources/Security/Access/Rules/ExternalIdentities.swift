import HTTPFront
import Support
import Upstream

/// Checks the tokens of identity providers (docs/access.md).
package protocol ExternalIdentities: Sendable {
    /// Called on the event loop: must not block.
    /// - Returns: nil if the text does not have the form of such a token.
    func identify(_ token: String) -> ExternalVerdict?
    /// Changes every second and with every revocation. Until then, an accepted token need not be checked again.
    var epoch: Int { get }
}

package enum ExternalVerdict: Sendable {
    case now(Result<Principal, AccessDenial>)
    /// The provider's keys must be fetched first.
    case later(@Sendable () async -> Result<Principal, AccessDenial>)
}

/// The networks that rules and lists name.
package struct NamedNetworks: Sendable {
    /// Stands for the address of a client whose proxy has not reported a valid one.
    static let unknownClient = "unknown"

    private let networks: [(label: String, network: IPNetwork)]

    package init(_ settings: AccessSettings) {
        let prefix = "network:"
        networks = Set(settings.labels.filter { $0.hasPrefix(prefix) }).sorted().compactMap { label in
            IPNetwork(String(label.dropFirst(prefix.count))).map { (label, $0) }
        }
    }

    package var isEmpty: Bool { networks.isEmpty }

    package func labels(of client: String?) -> [String] {
        guard let address = client.flatMap({ NetworkAddress($0) }) else { return [] }
        return networks.filter { $0.network.contains(address) }.map(\.label)
    }
}

extension AccessSettings {
    /// The label patterns of all rules and lists.
    package var labels: [String] { (rules.flatMap(\.who) + lists.flatMap(\.members)).compactMap(\.label) }
}

extension AccessRule.Audience {
    package var label: String? { if case .label(let pattern) = self { pattern } else { nil } }
}

extension TextPattern {
    package var isLiteral: Bool { beginning.count == text.utf8.count }

    /// Returns false only if the pattern matches no text with this prefix.
    package func mayMatch(prefix: String) -> Bool {
        text.utf8.starts(with: prefix.utf8) || !isLiteral && prefix.utf8.starts(with: beginning)
    }
}

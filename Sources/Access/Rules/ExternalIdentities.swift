import HTTPFront
import Upstream

/// Checks the tokens of identity providers (docs/identity.md).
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
    package var labels: [String] {
        (rules.flatMap(\.who) + lists.flatMap(\.members)).compactMap {
            if case .label(let pattern) = $0 { pattern } else { nil }
        }
    }
}

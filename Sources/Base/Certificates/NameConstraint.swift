/// The names that a CA may certify: a domain with its subdomains, a single host, or an IP network.
package struct NameConstraint: Hashable, Sendable, CustomStringConvertible {
    /// Loopback, the private networks, and the domains that are reserved or commonly used for them.
    package static let privateNames = [
        "localhost", "*.internal", "*.local", "*.lan", "*.home.arpa", "127.0.0.0/8", "10.0.0.0/8",
        "172.16.0.0/12",
        "192.168.0.0/16", "100.64.0.0/10", "::1", "fc00::/7",
    ].compactMap(NameConstraint.init)

    package let description: String
    /// The entries of the extension, in libcrypto's configuration syntax.
    let entries: [String]

    /// Parses `corp.example`, `edge`, `*.lan`, `192.0.2.7` or `192.0.2.0/24`.
    package init?(_ text: String) {
        let isDomain = text.hasPrefix("*.")
        let parts = text.dropFirst(isDomain ? 2 : 0).split(
            separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard let host = HostName(String(parts[0])), host.isAddress ? !isDomain : parts.count == 1 else {
            return nil
        }
        description = text.lowercased()
        guard host.isAddress else {
            // A host named `app` must not stand for that top-level domain.
            let isHost = !isDomain && !host.description.contains(".")
            entries = ["permitted;DNS:\(host)"] + (isHost ? ["excluded;DNS:.\(host)"] : [])
            return
        }
        let (groups, width, radix, separator) =
            host.description.contains(":") ? (8, 16, 16, ":") : (4, 8, 10, ".")
        guard let length = parts.count == 1 ? groups * width : Int(parts[1]),
            (0...groups * width).contains(length)
        else {
            return nil
        }
        let mask = (0..<groups).map { index in
            let ones = min(width, max(0, length - index * width))
            return String((1 << width) - (1 << (width - ones)), radix: radix)
        }
        entries = ["permitted;IP:\(host)/\(mask.joined(separator: separator))"]
    }

    private init(name host: HostName, withSubdomains: Bool) {
        description = host.description
        entries = ["permitted;DNS:\(host)"] + (withSubdomains ? [] : ["excluded;DNS:.\(host)"])
    }

    /// Returns the constraints that permit only these hosts. An exclusion overrides a permission, so a name keeps its
    /// subdomains if one of them is among the hosts.
    package static func only(_ hosts: [HostName]) -> [NameConstraint] {
        let names = hosts.filter { !$0.isAddress }.map { host in
            NameConstraint(
                name: host, withSubdomains: hosts.contains { $0.description.hasSuffix(".\(host)") })
        }
        let addresses = hosts.filter(\.isAddress).map(\.description)
        // A kind without an entry would be unconstrained.
        return names + (["invalid", "0.0.0.0"] + addresses).compactMap { NameConstraint($0) }
    }
}

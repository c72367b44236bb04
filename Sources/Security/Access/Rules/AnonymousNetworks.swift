import HTTPFront
import Upstream

extension IPNetwork {
    /// Loopback, the ranges of RFC 1918 and unique local IPv6 addresses.
    package static let privateRanges = [
        "127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "::1/128", "fc00::/7",
    ]
}

extension AccessSettings {
    /// Returns whether a client with this address needs no login. An unknown address is in no network.
    func allowsAnonymous(from client: String?) -> Bool {
        guard let anonymousNetworks else { return true }
        guard let address = client.flatMap({ NetworkAddress($0) }) else { return false }
        return anonymousNetworks.contains { $0.contains(address) }
    }

    func allowsAnonymous(_ request: Request) -> Bool {
        anonymousNetworks == nil || allowsAnonymous(from: request.client) && !request.hidesClient
    }
}

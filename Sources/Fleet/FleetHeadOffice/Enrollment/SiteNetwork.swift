import Certificates

/// The private addresses that a node's certificate has for one of its interfaces: those of the IPv4 network, so that the
/// node can move within it while the link is down, or a single IPv6 or loopback address.
struct SiteNetwork: CustomStringConvertible {
    /// Of a larger network, only the part around the node's address counts.
    private static let shortestPrefix = 24

    /// An IPv4 address up to its last dot, or a whole IPv6 address.
    private let stem: String
    /// The values of the last IPv4 octet.
    private let octets: Range<Int>?

    /// Parses `10.1.2.3/24`, `10.1.2.3` or `fd00::1`. Returns nil for anything else, and for a public address.
    init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard let host = HostName(String(parts[0])), host.isAddress else { return nil }
        guard !host.description.contains(":") else {
            guard let group = Int(host.description.prefix { $0 != ":" }, radix: 16), group >> 9 == 0x7e else {
                return nil
            }
            (stem, octets) = (host.description, nil)
            return
        }
        let bytes = host.description.split(separator: ".").compactMap { Int($0) }
        guard let length = parts.count == 1 ? 32 : Int(parts[1]), (0...32).contains(length) else {
            return nil
        }
        let size: Int
        switch (bytes[0], bytes[1]) {
        case (127, _): size = 1
        case (10, _), (172, 16...31), (192, 168), (100, 64...127):
            size = 1 << (32 - max(length, Self.shortestPrefix))
        default: return nil
        }
        let first = bytes[3] / size * size
        (stem, octets) = ("\(bytes[0]).\(bytes[1]).\(bytes[2]).", first..<first + size)
    }

    var description: String {
        octets.map { "\(stem)\($0.lowerBound)/\(32 - $0.count.trailingZeroBitCount)" } ?? stem
    }

    var hosts: [HostName] { (octets?.map { "\(stem)\($0)" } ?? [stem]).compactMap { HostName($0) } }

    /// - Parameter address: in canonical form.
    func contains(_ address: String) -> Bool {
        guard let octets else { return address == stem }
        return address.hasPrefix(stem) && octets.contains(Int(address.dropFirst(stem.count)) ?? -1)
    }
}

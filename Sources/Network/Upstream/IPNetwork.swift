/// A range of IP addresses with a common prefix, such as `10.0.0.0/8`.
public struct IPNetwork: Sendable, Equatable {
    private let address: NetworkAddress
    /// The length of the prefix.
    private let bits: Int

    /// Creates the network that contains only `address`.
    init(_ address: NetworkAddress) { (self.address, bits) = (address, address.bytes.count * 8) }

    /// Parses CIDR notation or a single address.
    public init?(_ text: String) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        // Reject short forms such as 10.1, which parse to a different address than the author intends.
        guard parts[0].contains(":") || parts[0].split(separator: ".").count == 4,
            let address = NetworkAddress(String(parts[0])),
            let bits = parts.count == 2 ? Int(parts[1]) : address.bytes.count * 8,
            (0...address.bytes.count * 8).contains(bits)
        else { return nil }
        (self.address, self.bits) = (address, bits)
    }

    public func contains(_ other: NetworkAddress) -> Bool {
        guard address.bytes.count == other.bytes.count else { return false }
        let (whole, rest) = (bits / 8, bits % 8)
        return address.bytes[..<whole] == other.bytes[..<whole]
            && (rest == 0 || (address.bytes[whole] ^ other.bytes[whole]) >> (8 - rest) == 0)
    }
}

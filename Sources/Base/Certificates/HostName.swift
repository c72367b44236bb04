import Glibc
import Support

/// A DNS name in lower case, or an IP address in canonical form.
package struct HostName: Hashable, Comparable, Sendable, CustomStringConvertible {
    package static let loopback = ["localhost", "127.0.0.1", "::1"].compactMap { HostName($0) }

    package let description: String
    package let isAddress: Bool

    /// Returns nil for anything else, such as a wildcard or a URL.
    package init?(_ text: String) {
        var bytes = [UInt8](repeating: 0, count: 16)
        let isPrintable = text.utf8.allSatisfy { $0 > 0x20 }
        for (family, count) in [(AF_INET, 4), (AF_INET6, 16)]
        where isPrintable && inet_pton(family, text, &bytes) == 1 {
            self.init(address: Array(bytes.prefix(count)))
            return
        }
        let labels = text.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        let isName = labels.allSatisfy { label in
            (1...63).contains(label.count)
                && label.allSatisfy { ASCII.isAlphanumeric($0) || $0 == UInt8(ascii: "-") }
        }
        guard isName, text.utf8.count <= 253, labels.last?.contains(where: { $0 > UInt8(ascii: "9") }) == true
        else {
            return nil
        }
        self.init(name: text.lowercased())
    }

    private init(name: String) { (description, isAddress) = (name, false) }

    init?(address bytes: [UInt8]) {
        var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        guard [4, 16].contains(bytes.count),
            inet_ntop(bytes.count == 4 ? AF_INET : AF_INET6, bytes, &text, socklen_t(text.count)) != nil
        else { return nil }
        (description, isAddress) = (
            String(decoding: text.prefix { $0 != 0 }.map { UInt8($0) }, as: UTF8.self), true
        )
    }

    /// Returns the DNS names, except `localhost`, among entries of the form `host` or `host:port`.
    package static func remoteNames(in authorities: [String]) -> [HostName] {
        authorities.compactMap { HostName(String($0.prefix { $0 != ":" })) }
            .filter { !$0.isAddress && !loopback.contains($0) }
    }

    /// Sorts names before addresses.
    package static func < (left: HostName, right: HostName) -> Bool {
        left.isAddress == right.isAddress ? left.description < right.description : right.isAddress
    }
}

extension HostName: Codable {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        guard let host = HostName(try container.decode(String.self)) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "invalid host name")
        }
        self = host
    }

    package func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}

extension [HostName] {
    /// The names, separated by commas.
    package var listed: String { map(\.description).joined(separator: ", ") }
}

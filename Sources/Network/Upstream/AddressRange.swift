import AsyncHTTPClient
import NIOCore

/// The addresses at which a request that the node passes on for a client may arrive.
package enum AddressRange: Sendable {
    case any
    /// All but those that mean another server to the node than to a device on its network: loopback, the unspecified
    /// address, and link-local ones such as a cloud's metadata service.
    case network
    case `public`

    /// A connection to an address outside the range.
    struct Violation: Error, CustomStringConvertible {
        let range: AddressRange

        var description: String {
            let kind = range == .public ? "internal" : "local to the node's machine"
            return
                "its address is \(kind), so the node does not pass this request on; correct the name's address "
                + "on the node, or reach the server without the node"
        }
    }

    /// The IPv6 address of the metadata service on EC2, which is not link-local.
    private static let metadataAddress = NetworkAddress("fd00:ec2::254")

    func contains(_ address: NetworkAddress) -> Bool {
        let bytes = address.bytes
        let isUnspecified = bytes.count == 4 ? bytes[0] == 0 : bytes.allSatisfy { $0 == 0 }
        let isLinkLocal =
            bytes.count == 4 ? bytes.starts(with: [169, 254]) : bytes[0] == 0xfe && bytes[1] & 0xc0 == 0x80
        return switch self {
        case .any: true
        case .network:
            !(address.isLoopback || isUnspecified || isLinkLocal || address == Self.metadataAddress)
        case .public: address.isPublic
        }
    }

    /// Returns whether a server is outside the range whatever the DNS says.
    func excludes(_ origin: UpstreamOrigin) -> Bool {
        NetworkAddress(origin.host).map { !contains($0) } ?? (origin.isLoopback && self != .any)
    }

    /// Makes a client of HTTP/1 check the peer of each new connection before it sends a request. A lookup of its own
    /// could get another answer than the one that the connection uses.
    func restrict(_ configuration: inout HTTPClient.Configuration) {
        guard self != .any else { return }
        configuration.http1_1ConnectionDebugInitializer = { channel in
            let address = channel.remoteAddress?.ipAddress.flatMap { NetworkAddress($0) }
            if address.map(contains) == true { return channel.eventLoop.makeSucceededVoidFuture() }
            channel.close(promise: nil)
            return channel.eventLoop.makeFailedFuture(Violation(range: self))
        }
    }
}

import Glibc
import NIOCore
import Upstream

/// The network interfaces of this machine.
package enum NetworkInterfaces {
    package static let hasIPv6: Bool = {
        let descriptor = socket(AF_INET6, Int32(SOCK_DGRAM.rawValue), 0)
        if descriptor >= 0 { close(descriptor) }
        return descriptor >= 0
    }()

    /// The addresses that other machines may be able to reach.
    package static func outward(_ interfaces: [String]) -> [String] {
        interfaces.filter {
            !$0.hasPrefix("127.") && $0 != "::1" && !$0.hasPrefix("fe80") && !$0.contains("%")
        }
    }

    /// The addresses of all interfaces except bridges to local containers and virtual machines.
    package static var addresses: [String] {
        ((try? System.enumerateDevices()) ?? []).filter { !isForGuests($0.name) }
            .compactMap { $0.address?.ipAddress }
    }

    /// Returns whether an address is in the subnet of an interface, so that no router lies in between. Blocks.
    package static func isNeighbor(_ address: String) -> Bool {
        guard let other = NetworkAddress(address) else { return false }
        return ((try? System.enumerateDevices()) ?? []).contains { device in
            guard let own = device.address?.ipAddress.flatMap({ NetworkAddress($0) }),
                let mask = device.netmask?.ipAddress.flatMap({ NetworkAddress($0) }),
                own.bytes.count == other.bytes.count, mask.bytes.count == other.bytes.count
            else { return false }
            return mask.bytes.indices.allSatisfy { (own.bytes[$0] ^ other.bytes[$0]) & mask.bytes[$0] == 0 }
        }
    }

    /// Whether an interface is a bridge to local containers or virtual machines. Such bridges have the same
    /// addresses on every machine.
    package static func isForGuests(_ interface: String) -> Bool {
        // Docker names its bridges after the network ID. Names such as br-lan and br-ex are real uplinks.
        if interface.hasPrefix("br-") {
            return interface.count > 8 && interface.dropFirst(3).allSatisfy(\.isHexDigit)
        }
        return ["docker", "podman", "cni", "flannel", "cali", "virbr", "lxcbr", "lxdbr"].contains {
            interface.hasPrefix($0)
        }
    }

}

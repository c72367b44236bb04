import Glibc
import NIOCore

/// The kernel's list of this machine's TCP sockets.
package enum SocketTable {
    /// The state of a connection that still belongs to its listener, as until the first request with TCP_DEFER_ACCEPT.
    private static let synReceived = "03"

    /// Returns the user who owns the socket with these addresses. The kernel can omit a socket while others are
    /// opened or closed, so try again after nil. Blocks.
    package static func owner(local: SocketAddress, remote: SocketAddress) -> uid_t? {
        switch SocketDiagnostics.find(local: local, remote: remote) {
        case .owner(let user): return user
        case .absent: return nil
        case .unknown: break
        }
        let ends = zip(spellings(of: local), spellings(of: remote)).map { " \($0) \($1) " }
        return owner(of: ends, in: "/proc/self/net/tcp") ?? owner(of: ends, in: "/proc/self/net/tcp6")
    }

    /// Finds a socket in one of the kernel's tables (proc_net(5)). Blocks.
    /// - Parameter ends: the spellings of the socket's local and remote address.
    private static func owner(of ends: [String], in table: String) -> uid_t? {
        guard let file = fopen(table, "re") else { return nil }
        defer { fclose(file) }
        let capacity: Int32 = 512
        let line = UnsafeMutablePointer<CChar>.allocate(capacity: Int(capacity))
        defer { line.deallocate() }
        while fgets(line, capacity, file) != nil {
            guard ends.contains(where: { strstr(line, $0) != nil }) else { continue }
            let fields = String(cString: line).split(separator: " ")
            guard fields.count > 9 else { continue }
            let (state, user, inode) = (fields[3], fields[7], fields[9])
            // A connection that waits to be accepted has no inode, and many kernels list root as its owner.
            if state == synReceived || inode != "0" { return uid_t(user) }
        }
        return nil
    }

    /// Returns an address as the tables spell it. An IPv6 listener has the mapped form of an IPv4 address.
    private static func spellings(of address: SocketAddress) -> [String] {
        let forms: [[UInt32]]
        switch address {
        case .v4(let v4):
            let host = v4.address.sin_addr.s_addr
            forms = [[host], [0, 0, UInt32(0xFFFF).bigEndian, host]]
        case .v6(let v6):
            forms = [withUnsafeBytes(of: v6.address.sin6_addr) { Array($0.bindMemory(to: UInt32.self)) }]
        case .unixDomainSocket: forms = []
        }
        let port = hex(UInt32(address.port ?? 0), digits: 4)
        return forms.map { words in words.map { hex($0, digits: 8) }.joined() + ":" + port }
    }

    private static func hex(_ value: UInt32, digits: Int) -> String {
        let text = String(value, radix: 16, uppercase: true)
        return String(repeating: "0", count: digits - text.utf8.count) + text
    }
}

import Glibc
import NIOCore
import Support
import Upstream

/// Asks the DNS for a name's addresses, past the entries of /etc/hosts. Everything here blocks.
enum CurrentAddresses {
    enum Answer: Equatable {
        case found([NetworkAddress])
        /// The name has no address.
        case none
        /// This machine has no way to ask past /etc/hosts.
        case unavailable
        /// The DNS does not answer.
        case failed
    }

    /// A reply to `io.systemd.Resolve.ResolveHostname`.
    private struct Reply: Decodable {
        struct Parameters: Decodable {
            let addresses: [Address]?
            let rcode: Int?
        }
        struct Address: Decodable { let address: [UInt8] }

        let error: String?
        let parameters: Parameters?
    }

    private static let resolvedSocket = "/run/systemd/resolve/io.systemd.Resolve"
    /// `SD_RESOLVED_NO_SYNTHESIZE` of systemd 248 and later.
    private static let ignoresHostsFile = 1 << 11
    private static let nameError = 3

    /// - Parameter name: a valid DNS name.
    static func ask(for name: String) -> Answer {
        if let address = try? SocketAddress(unixDomainSocketPath: resolvedSocket),
            let socket = try? StreamSocket.connect(to: [address], until: .now + .seconds(5))
        {
            return askResolved(for: name, through: socket)
        }
        guard !usesLocalServer((try? TextFile("/etc/resolv.conf").text) ?? "") else { return .unavailable }
        // An absolute name matches no line of /etc/hosts.
        let result = SystemHostResolver.resolve(name + ".")
        if !result.addresses.isEmpty { return .found(result.addresses) }
        return result.status == EAI_AGAIN || result.status == EAI_SYSTEM ? .failed : .none
    }

    /// Whether a name server on this machine is in use. Such a server may answer from /etc/hosts, as dnsmasq does.
    static func usesLocalServer(_ resolvConf: String) -> Bool {
        resolvConf.split(whereSeparator: \.isNewline).contains { line in
            let words = line.split(whereSeparator: \.isWhitespace)
            guard words.count > 1, words[0] == "nameserver" else { return false }
            // This is the address of systemd-resolved, which is only restarting.
            return words[1] != "127.0.0.53" && NetworkAddress(String(words[1]))?.isLoopback == true
        }
    }

    static func answer(inReply bytes: [UInt8]) -> Answer {
        guard let reply = try? JSONCoding.decode(Reply.self, from: bytes) else { return .failed }
        let addresses = (reply.parameters?.addresses ?? []).compactMap { NetworkAddress(bytes: $0.address) }
        if !addresses.isEmpty { return .found(addresses) }
        let isMissing =
            reply.error == "io.systemd.Resolve.NoSuchResourceRecord" || reply.parameters?.rcode == nameError
        return isMissing ? .none : .failed
    }

    /// systemd-resolved answers from /etc/hosts in its stub and its NSS module, but not if its Varlink interface is told not to.
    private static func askResolved(for name: String, through socket: StreamSocket) -> Answer {
        let deadline = ContinuousClock.now + .seconds(30)
        let parameters = #"{"name":"\#(name)","flags":\#(ignoresHostsFile)}"#
        let call = #"{"method":"io.systemd.Resolve.ResolveHostname","parameters":\#(parameters)}"#
        do {
            try socket.write(call + "\0", until: deadline)
            return answer(inReply: try socket.read(until: deadline) { $0.last == 0 }.dropLast())
        } catch {
            return .failed
        }
    }
}

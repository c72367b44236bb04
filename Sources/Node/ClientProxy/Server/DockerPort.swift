import FoundationEssentials
import Glibc
import HTTPFront
import NodeConfig
import Support
import Upstream

/// Serves the port that dockerd uses as its HTTPS proxy. dockerd has no fallback, so each connection that the node does
/// not take goes where dockerd would have sent it.
struct DockerPort: Sendable {
    /// Who may use the port. Another user would reach any host past the firewall's rules for that user.
    enum Caller {
        case root
        /// The node passes on the requests that it cannot serve. They never go back to it.
        case node
    }

    private static let timeout = Duration.seconds(30)
    private static let established = "HTTP/1.1 200 Connection established\r\n\r\n"
    /// A proxy's error reaches containerd and BuildKit only as text. These are the only words after which they try plain
    /// HTTP, and they do so only for a registry that is insecure at that moment.
    private static let plainHTTPHint = " (treated like a TLS handshake timeout)"

    private let node: LocalNode
    private let secret: String
    private let earlierProxy: OutboundProxy?
    private let certificatesDirectory: String

    init(node: LocalNode, secrets: ProxySecrets, certificatesDirectory: String) {
        self.node = node
        self.certificatesDirectory = certificatesDirectory
        secret = secrets.tunnelSecret
        let variables = ["HTTPS_PROXY": secrets.earlierProxy, "NO_PROXY": secrets.earlierNoProxy]
        earlierProxy = SystemProxies(variables, exceptions: []).proxies.first
    }

    /// Returns a response without a body. dockerd shows the text of the status in its error message.
    static func refusal(_ status: String) -> String {
        "HTTP/1.1 \(status)\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
    }

    /// Blocks until the connection has ended.
    func serve(_ client: StreamSocket, for caller: Caller, _ settings: ProxySettings?) {
        func refuse(_ status: String) { client.finish(with: Self.refusal(status), until: .now + .seconds(2)) }

        guard let head = try? client.readHead(until: .now + Self.timeout) else {
            return refuse("400 Bad Request")
        }
        guard let target = Self.target(ofRequest: head) else {
            return refuse("405 Only CONNECT is supported")
        }
        if caller == .root { HostsSignals.noteUse(of: target.host) }
        do throws(StreamSocket.Failure) {
            if caller == .root, let settings, isTunneled(target, settings),
                let server = node.openTunnel(to: target, settings, secret: secret)
            {
                try client.write(Self.established, until: .now + Self.timeout)
                SocketPump.run(client: client, server: server) { node.isHung(settings) }
            } else {
                try connectOutside(client, to: target)
            }
        } catch {
            let proxy = proxy(for: target).map { "the proxy \($0.origin.hostAndPort)" }
            let hint = Self.permitsPlainHTTP(after: error, at: target) ? Self.plainHTTPHint : ""
            refuse("502 Cannot connect to \(proxy ?? target.hostAndPort): \(error)\(hint)")
        }
    }

    /// Whether dockerd would try port 80 of an insecure registry after this failure of its own connection.
    private static func permitsPlainHTTP(after failure: StreamSocket.Failure, at target: UpstreamOrigin)
        -> Bool
    {
        target.port == 443 && [.timeout, .system(ETIMEDOUT), .system(ECONNREFUSED)].contains(failure)
    }

    /// Returns the server that a CONNECT request names.
    static func target(ofRequest head: [UInt8]) -> UpstreamOrigin? {
        var parser = ConnectParser()
        guard case .complete(let authority) = parser.append(head).outcome else { return nil }
        return UpstreamOrigin(authority: authority)
    }

    /// The node could not pass on a request that needs a client certificate, or a registry that it cannot verify.
    private func isTunneled(_ target: UpstreamOrigin, _ settings: ProxySettings) -> Bool {
        guard let registry = settings.tunnel(to: target) else { return false }
        // dockerd uses a new certificate at once.
        let files = try? FileManager.default.contentsOfDirectory(
            atPath: "\(certificatesDirectory)/\(registry)")
        guard !(files ?? []).contains(where: { $0.hasSuffix(".cert") }) else { return false }
        let networks = settings.insecureNetworks.compactMap { IPNetwork($0) }
        guard !networks.isEmpty else { return true }
        return !SystemHostResolver.lookUp(target.host).contains { address in
            networks.contains { $0.contains(address) }
        }
    }

    private func proxy(for target: UpstreamOrigin) -> OutboundProxy? {
        earlierProxy?.serves(target) == true ? earlierProxy : nil
    }

    private func connectOutside(_ client: StreamSocket, to target: UpstreamOrigin) throws(StreamSocket
        .Failure)
    {
        let proxy = proxy(for: target)
        let next = proxy?.origin ?? target
        let addresses = SystemHostResolver.lookUp(next.host).compactMap { $0.socketAddress(port: next.port) }
        let server = try StreamSocket.connect(to: addresses, until: .now + Self.timeout)
        if let proxy {
            // Its response reaches the client unchanged.
            let request = target.connectRequest(authorization: proxy.credential?.authorization)
            try server.write(request, until: .now + Self.timeout)
        } else {
            try client.write(Self.established, until: .now + Self.timeout)
        }
        SocketPump.run(client: client, server: server)
    }
}

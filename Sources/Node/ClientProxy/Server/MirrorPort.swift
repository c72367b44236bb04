import Support
import Upstream

/// Serves the port that all clients of the machine use as their mirror.
struct MirrorPort: Sendable {
    private static let tlsHandshake: UInt8 = 0x16
    /// The entry for `localhost` in a ClientHello's server name extension (RFC 6066, section 3).
    private static let relayServerName: [UInt8] = [0, 0, 9] + "localhost".utf8
    private static let requestTimeout = Duration.seconds(30)
    /// This is long enough for one lost SYN packet.
    private static let relayTimeout = Duration.milliseconds(1300)

    let node: LocalNode
    let settingsPath: String
    let relayNodesPath: String
    let searches = ModuleSearches()

    /// Blocks until the connection has ended.
    /// - Parameter user: the owner of the client's socket.
    func serve(_ client: StreamSocket, of user: UInt32?, _ settings: ProxySettings?) {
        guard let input = try? client.peek(until: .now + Self.requestTimeout) else { return }
        guard input.first != Self.tlsHandshake else {
            // podman tries TLS first at the mirror's IP address, and uses plain HTTP when the connection is closed.
            if input.contains(Self.relayServerName) { relay(client) }
            return
        }
        guard var head = try? client.readHead(until: .now + Self.requestTimeout) else { return }
        if settings?.go != nil {
            var modules = ModuleRelay(
                client, of: user, node: node, searches: searches, settingsPath: settingsPath)
            guard let other = modules.run(from: head) else { return }
            head = other
        }
        guard let settings, let server = node.connect(settings),
            (try? server.write(head, until: .now + Self.requestTimeout)) != nil
        else {
            let response = LocalNode.unavailableResponse(hasBody: !head.starts(with: "HEAD ".utf8))
            return client.finish(with: response, until: .now + .seconds(2))
        }
        SocketPump.run(client: client, server: server) { node.isHung(settings) }
    }

    /// Serves a daemon that still runs with the client script's settings, and so expects a site's node behind TLS.
    private func relay(_ client: StreamSocket) {
        let lines = ((try? TextFile(relayNodesPath).text) ?? "").split(whereSeparator: \.isNewline)
        for origin in lines.compactMap({ UpstreamOrigin(authority: String($0)) }) {
            let addresses = SystemHostResolver.lookUp(origin.host).compactMap {
                $0.socketAddress(port: origin.port)
            }
            guard let server = try? StreamSocket.connect(to: addresses, until: .now + Self.relayTimeout)
            else {
                continue
            }
            return SocketPump.run(client: client, server: server)
        }
    }
}

import GoModule
import HTTPFront
import NIOCore
import Support
import Upstream

/// Passes the requests of one connection of go to the node, and redirects those for public modules that the node fails to
/// answer (Sources/Node/client-nodes.md).
struct ModuleRelay {
    private enum Outcome {
        case sent(keepsAlive: Bool)
        /// Nothing was sent to the client. The response is nil if the node has given no complete one.
        case failed(NodeResponse?)
    }

    /// A response is held back up to this size, because a redirect is impossible after its first byte.
    private static let heldBytes = 8 << 20
    /// The limit for all connections together, because a client that does not read keeps its response in memory.
    private static let budget = MemoryBudget(capacity: 32 << 20)
    /// A response of this size needs no reservation, so that errors are still redirected when the budget is used up.
    private static let unreservedBytes = 16 << 10
    private static let idleTimeout = Duration.seconds(120)
    private static let timeout = Duration.seconds(30)
    /// The silence after which the node is asked whether it still works.
    private static let checkInterval = Duration.seconds(3)

    private let client: StreamSocket
    private let user: UInt32?
    private let node: LocalNode
    private let searches: ModuleSearches
    private let settingsPath: String
    private var server: StreamSocket?

    init(
        _ client: StreamSocket, of user: UInt32?, node: LocalNode, searches: ModuleSearches,
        settingsPath: String
    ) {
        self.client = client
        self.user = user
        self.node = node
        self.searches = searches
        self.settingsPath = settingsPath
    }

    /// Blocks while the client sends requests of go.
    /// - Parameter head: that of the first request.
    /// - Returns: the head of the first other request, or nil if the connection has ended.
    mutating func run(from head: [UInt8]) -> [UInt8]? {
        var head = head
        while let (request, keepsAlive) = Self.request(in: head) {
            guard answer(request, head), keepsAlive,
                let next = try? client.readHead(until: .now + Self.idleTimeout)
            else {
                return nil
            }
            head = next
        }
        return head
    }

    private static func request(in head: [UInt8]) -> (GoRequest, keepsAlive: Bool)? {
        var parser = RequestParser()
        var bytes = ByteBuffer(bytes: head)
        guard case .head(let parsed)? = try? parser.next(&bytes), parsed.method == .get, parsed.body == .none,
            parsed.minorVersion == 1
        else { return nil }
        let request = try? GoRequest(parsing: parsed.target, databases: [ModuleFallback.publicDatabase])
        return request.map { ($0, parsed.keepAlive) }
    }

    /// Returns the head with the field that makes the node report an outage as an error.
    private static func marked(_ head: [UInt8]) -> [UInt8] {
        guard let lineEnd = head.firstIndex(of: UInt8(ascii: "\n")) else { return head }
        return head[...lineEnd] + Array("\(NodeHeaders.relay): 1\r\n".utf8) + head[(lineEnd + 1)...]
    }

    /// - Returns: whether the connection can take another request.
    private mutating func answer(_ request: GoRequest, _ head: [UInt8]) -> Bool {
        let head = Self.marked(head)
        let probe =
            request.mayBeProbe ? request.module.map { ModuleSearches.Probe(user: user, path: $0.text) } : nil
        if let probe { searches.begin(probe) }
        var isFound = false
        let outcome = ProxySettings.read(from: settingsPath).map { forward(head, $0, isFound: &isFound) }
        if let probe { searches.end(probe, isFound: isFound) }
        var failure: NodeResponse?
        switch outcome {
        case .sent(let keepsAlive): return keepsAlive
        case .failed(let response): failure = response
        case nil: break
        }
        server = nil
        let isIgnored = failure != nil && probe.map(searches.hasFoundModule) == true
        // The site may have got another private module while the node was asked.
        if !isIgnored,
            let location = ProxySettings.read(from: settingsPath)?.go?.location(of: request, for: user)
        {
            let fields = [
                "HTTP/1.1 302 Found", "Location: \(location)", "Cache-Control: no-store", "Content-Length: 0",
            ]
            return send(Array((fields.joined(separator: "\r\n") + "\r\n\r\n").utf8))
        }
        if let failure { return send(failure.unsent) && failure.keepsAlive }
        client.finish(with: LocalNode.unavailableResponse(hasBody: true), until: .now + .seconds(2))
        return false
    }

    private mutating func forward(_ head: [UInt8], _ settings: ProxySettings, isFound: inout Bool) -> Outcome
    {
        // The node may have closed the previous request's connection.
        var first = ask(head, settings)
        if first == nil {
            server = node.connect(settings)
            first = ask(head, settings)
        }
        guard let server, var response = first else { return .failed(nil) }
        isFound = response.status == 200
        var isStreaming = false
        var reservations: [MemoryBudget.Reservation] = []
        defer { withExtendedLifetime(reservations) {} }
        while !response.isComplete {
            guard waitForInput(from: server, settings), let bytes = try? server.receive(until: .now),
                response.append(bytes)
            else { return isStreaming ? .sent(keepsAlive: false) : .failed(nil) }
            if !isStreaming, response.unsent.count <= Self.unreservedBytes { continue }
            if !isStreaming, response.unsent.count <= Self.heldBytes,
                let reservation = Self.budget.reserveIfAvailable(Int64(bytes.count))
            {
                reservations.append(reservation)
                continue
            }
            isStreaming = true
            guard send(exchange(&response.unsent, with: [])) else { return .sent(keepsAlive: false) }
            reservations = []
        }
        if response.isFailure, !isStreaming { return .failed(response) }
        return .sent(keepsAlive: send(response.unsent) && response.keepsAlive)
    }

    /// Sends a request on the present connection, if there is one, and reads the head of its response.
    private func ask(_ head: [UInt8], _ settings: ProxySettings) -> NodeResponse? {
        guard let server, (try? server.write(head, until: .now + Self.timeout)) != nil,
            waitForInput(from: server, settings)
        else { return nil }
        return (try? server.readHead(until: .now + Self.timeout)).flatMap(NodeResponse.init)
    }

    /// - Returns: false if the node hangs.
    private func waitForInput(from server: StreamSocket, _ settings: ProxySettings) -> Bool {
        while !server.waitForInput(until: .now + Self.checkInterval) {
            if node.isHung(settings) { return server.waitForInput(until: .now) }
        }
        return true
    }

    private func send(_ bytes: [UInt8]) -> Bool {
        (try? client.write(bytes, until: .now + Self.idleTimeout)) != nil
    }
}

import Access
import FleetModel
import FleetRelay
import FleetSite
import Gossip
import HTTPFront
import NIOCore
import NodeTrust
import Support
import Synchronization

/// Serves `/api/v1/fleet/relay`. A head office opens a sealed request and answers it as if its node had sent it directly.
/// Any other node leaves it to `ParentRelay`.
package struct RelayResponder: Responder {
    /// While a sealed request is answered: the enrolled site that has delivered it.
    @TaskLocal static var deliveringSite: String?

    /// A sealed request reaches nothing else, because its sender may have no route to this node.
    private static let sealedPaths = [
        SyncResponder.path, PollRequest.path, DiagnosticRequest.path, SiteProfile.path,
    ]

    private let fleet: FleetService
    private let siteRoutes: Router

    /// - Parameter routes: the node's other routes, with their gates.
    package static func route(_ fleet: FleetService, among routes: [Router.Route]) -> Router.Route {
        let siteRoutes = Router(routes.filter { sealedPaths.contains($0.path) })
        return Router.Route(
            .exact(RelayRoute.path), about: "POST passes a sealed request on to the head office",
            RelayResponder(fleet: fleet, siteRoutes: siteRoutes))
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool { method == .post }

    package func respond(to request: Request) -> Answer {
        guard request.method == .post else {
            return .now(.text(.methodNotAllowed, "only POST is allowed", headers: ["Allow": "POST"]))
        }
        // An enrolled node only passes requests on, so the headers decide whether it reads one.
        let isOnlyParent = fleet.environment.profileHash != nil && fleet.office.value.inventory.isEmpty
        if isOnlyParent { return ParentRelay.respond(to: request, fleet, sealed: nil) }
        return .later {
            do {
                let bytes = try await Self.body(of: request)
                if let (opened, secret) = try SealedRequest.open(bytes, with: fleet.environment.node.key) {
                    return Self.sealing(await answer(opened, secret: secret, in: request), secret: secret)
                }
                return await ParentRelay.respond(to: request, fleet, sealed: bytes).response()
            } catch {
                return Self.rejection(error)
            }
        }
    }

    static func rejection(_ error: any Error) -> Response {
        .text(Status(422), "invalid sealed request: \(error)")
    }

    /// The upload is never admitted, because the login of a parent says nothing about the sender behind it.
    static func body(of request: Request) async throws -> [UInt8] {
        guard let bytes = try await request.readBody(upTo: SealedRequest.byteLimit) else {
            throw WireError.malformed("it is too long")
        }
        return bytes
    }

    private func answer(_ opened: SealedRequest, secret: [UInt8], in carrier: Request) async -> Response {
        let method: HTTPMethod =
            switch opened.method {
            case .get: .get
            case .post: .post
            case .put: .put
            }
        var request = Request(
            method: method, target: opened.path, query: opened.query,
            headers: ["Authorization": "Bearer \(opened.login)"], body: ByteBuffer(bytes: opened.body),
            remoteAddress: carrier.remoteAddress, isSecure: true, id: carrier.id)
        request.remoteName = carrier.remoteName
        request.connection = carrier.connection
        guard request.siteToken != nil else {
            return .text(.forbidden, "only enrolled nodes may seal requests")
        }
        // A repeated report or ticket is recognized by its route, and other GET requests change nothing.
        func isFirstCopy() -> Bool {
            guard method != .get, let node = fleet.environment.access.site(of: request)?.node else {
                return true
            }
            return fleet.answeredRequests.update { $0.note(secret: secret, of: node) }
        }
        // A parent can repeat a request after a timeout. With this status, its sender tries again.
        guard isFirstCopy() else { return .text(.serviceUnavailable, "this request was already answered") }
        // A receipt makes its login known.
        defer { _ = isFirstCopy() }
        let site = fleet.environment.access.site(of: carrier)?.site
        return await Self.$deliveringSite.withValue(site) { await siteRoutes.respond(to: request).response() }
    }

    private static func sealing(_ response: Response, secret: [UInt8]) -> Response {
        var writer = SealedResponse.Writer(secret: secret)
        var bytes = writer.head(status: response.status.code)
        switch response.body {
        case .stream(_, let producer):
            return streaming(SealingBody(producer, writer: writer, head: bytes))
        case .array(let body):
            bytes += writer.part(body)
        case .bytes(let body):
            bytes += writer.part(Array(body.readableBytesView))
        case .none, .file:
            break
        }
        return Response(status: .ok, body: .array(bytes + writer.end()))
    }

    /// Proxies pass a response on without delay only if it is chunked, or has this header.
    static func streaming(_ body: any BodyProducer) -> Response {
        Response(status: .ok, headers: ["X-Accel-Buffering": "no"], body: .stream(length: nil, body))
    }
}

/// Seals the heartbeats and the result of a long poll.
private final class SealingBody: BodyProducer {
    private struct State {
        var writer: SealedResponse.Writer
        var head: [UInt8]?
        var hasEnded = false
    }

    private let plain: any BodyProducer
    private let state: Mutex<State>

    init(_ plain: any BodyProducer, writer: SealedResponse.Writer, head: [UInt8]) {
        self.plain = plain
        state = Mutex(State(writer: writer, head: head))
    }

    func next() async throws -> BodyPart? {
        if let head = state.withLock({ $0.head.take() }) { return .bytes(ByteBuffer(bytes: head)) }
        if state.withLock({ $0.hasEnded }) { return nil }
        let part = try await plain.next()
        let sealed = state.withLock { state in
            if case .bytes(let buffer) = part { return state.writer.part(Array(buffer.readableBytesView)) }
            state.hasEnded = true
            return state.writer.end()
        }
        return .bytes(ByteBuffer(bytes: sealed))
    }

    func cancelled() {
        if !state.withLock({ $0.hasEnded }) { plain.cancelled() }
    }
}

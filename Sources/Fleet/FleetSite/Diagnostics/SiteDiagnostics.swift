import FleetModel
import FleetPlan
import Gossip
import HTTPFront
import Logging
import Support
import Synchronization
import Upstream

/// Passes diagnostic requests on to the nodes that report to this one, and returns their answers.
package protocol DiagnosticRelay: AnyObject, Sendable {
    /// Whether the node is online here.
    func reaches(_ node: NodeID) -> Bool
    /// Returns the signed answer, or nil if none arrives in time.
    func pass(_ request: DiagnosticRequest) async throws -> [UInt8]?
}

/// Answers the head office's diagnostic requests. It passes the others on over the LAN: to the site's other nodes, and
/// to the nodes that report to any of them.
package final class SiteDiagnostics: Responder {
    private struct State {
        /// The running and the recent answers of this node, by the request's ID.
        var answers: [String: OneShot<[UInt8]>] = [:]
        /// The same for the nodes that report to this one. An answer is empty if it has not arrived.
        var relayed: [String: OneShot<[UInt8]>] = [:]
        weak var relay: (any DiagnosticRelay)?
        /// The requests whose answers this node is about to upload.
        var deliveries: Set<String> = []
    }

    /// An answer is kept this long for repeated requests, and counts towards `answerLimit` until then.
    private static let retention = Duration.seconds(60)
    private static let answerLimit = 30
    /// A relayed answer is kept only for a neighbor that is between two of its requests.
    private static let relayedRetention = Duration.seconds(5)
    /// How long a neighbor's request waits for the answer. It must be below the tunnel's timeout.
    private static let neighborWait = Duration.seconds(10)
    private static let uploadAttempts = 3

    private let environment: Watched<FleetEnvironment>
    private let logger: Logger
    private let state = Mutex(State())

    init(_ environment: Watched<FleetEnvironment>, logger: Logger) {
        self.environment = environment
        self.logger = logger
    }

    package func connect(relay: any DiagnosticRelay) { state.withLock { $0.relay = relay } }

    /// Starts to work on the requests in a parent's reply.
    func take(_ requests: [[UInt8]], from uplink: Uplink) {
        guard environment.value.siteKeys != nil || environment.value.isClientNode else { return }
        for request in requests.compactMap({ try? DiagnosticRequest(parsing: $0) }) {
            let isNew = state.withLock {
                $0.deliveries.count < DiagnosticRequest.countLimit
                    && $0.deliveries.insert(request.id).inserted
            }
            guard isNew else { continue }
            Task {
                // An empty upload says that this node cannot get the answer.
                await upload(await findAnswer(to: request) ?? [], for: request, to: uplink)
                state.withLock { _ = $0.deliveries.remove(request.id) }
            }
        }
    }

    private func findAnswer(to request: DiagnosticRequest) async -> [UInt8]? {
        let current = environment.value
        if request.node == current.node.key.id {
            return try? await answer(to: request).value(within: request.timeout)
        }
        let siteKeys = current.siteKeys ?? []
        if siteKeys.contains("\(request.node)") { return try? await ask(request.node, request) }
        // The node may report to any of the site's nodes, and may have just changed to another.
        return await withTaskGroup(of: [UInt8]?.self) { group in
            group.addTask { try? await self.relayedAnswer(to: request)?.value(within: request.timeout) }
            for member in current.members where member.isUp && siteKeys.contains("\(member.node)") {
                group.addTask { try? await self.ask(member.node, request) }
            }
            defer { group.cancelAll() }
            for await case let bytes? in group where !bytes.isEmpty { return bytes }
            return nil
        }
    }

    /// Serves a neighbor that passes a request on. The body is empty if the answer is not ready yet.
    package func respond(to request: Request) -> Answer {
        let bytes = QueryFields(request.query).values("request").first.flatMap { Base64URL.decode($0) }
        let current = environment.value
        guard current.siteKeys != nil, let asked = try? DiagnosticRequest(parsing: bytes ?? []),
            let pending = asked.node == current.node.key.id ? answer(to: asked) : relayedAnswer(to: asked)
        else { return .now(.text(.forbidden, "this is not a request for this node")) }
        return .later {
            let answer = try? await pending.value(within: Self.neighborWait)
            guard answer != [] else { return .text(.notFound, "the node has not answered") }
            return Response(status: .ok, headers: [:], body: .array(answer ?? []))
        }
    }

    /// Performs a request once, however often and on whichever path it arrives.
    private func answer(to request: DiagnosticRequest) -> OneShot<[UInt8]> {
        let current = environment.value
        let answer = OneShot<[UInt8]>()
        @Sendable func finish(_ result: DiagnosticAnswer) {
            answer.fulfil((try? result.signed(for: request, key: current.node.key)) ?? [])
        }
        guard current.trusts(request.signer) else {
            finish(DiagnosticAnswer(failure: "the node's fleet.trusted_keys does not list \(request.signer)"))
            return answer
        }
        let known: OneShot<[UInt8]>? = state.withLock { state in
            if state.answers.count < Self.answerLimit, state.answers[request.id] == nil {
                state.answers[request.id] = answer
            }
            return state.answers[request.id]
        }
        guard let known else {
            finish(DiagnosticAnswer(failure: "the node has had too many requests; try again in a minute"))
            return answer
        }
        guard known === answer else { return known }
        logger.notice(
            "answering a diagnostic request of the head office",
            metadata: ["verb": "\(request.query.verb.rawValue)", "user": "\(request.user)"])
        Task {
            finish(await current.node.diagnose(request.query))
            try? await current.clock.monotonic.sleep(
                until: current.clock.now + Self.retention, tolerance: nil)
            state.withLock { $0.answers[request.id] = nil }
        }
        return answer
    }

    /// Passes a request on once, however often and on whichever path it arrives.
    /// - Returns: nil if its node is not online here.
    private func relayedAnswer(to request: DiagnosticRequest) -> OneShot<[UInt8]>? {
        let current = environment.value
        guard let relay = state.withLock({ $0.relay }), relay.reaches(request.node) else { return nil }
        let answer = OneShot<[UInt8]>()
        let known: OneShot<[UInt8]>? = state.withLock { state in
            if state.relayed.count < DiagnosticRequest.countLimit, state.relayed[request.id] == nil {
                state.relayed[request.id] = answer
            }
            return state.relayed[request.id]
        }
        guard known === answer else { return known }
        Task {
            answer.fulfil((try? await relay.pass(request)) ?? [])
            try? await current.clock.monotonic.sleep(
                until: current.clock.now + Self.relayedRetention, tolerance: nil)
            state.withLock { $0.relayed[request.id] = nil }
        }
        return answer
    }

    private func ask(_ neighbor: NodeID, _ request: DiagnosticRequest) async throws -> [UInt8]? {
        let clock = environment.value.clock
        let deadline = clock.now + request.timeout
        while clock.now < deadline {
            let next = clock.now + .seconds(1)
            // Without the nonce, the tunnel could answer with the response to an earlier, identical request.
            let bytes = try await Uplink.member(neighbor).get(
                "request=\(Base64URL.encode(request.bytes))&nonce=\(UInt64.random(in: 0...UInt64.max))",
                at: DiagnosticRequest.path, limit: DiagnosticAnswer.byteLimit, environment.value)
            if !bytes.isEmpty { return DiagnosticAnswer.isAuthentic(bytes, for: request) ? bytes : nil }
            try await clock.monotonic.sleep(until: next, tolerance: nil)
        }
        return nil
    }

    /// Retries, because a load balancer may choose a head office node that does not know the request yet.
    private func upload(_ bytes: [UInt8], for request: DiagnosticRequest, to uplink: Uplink) async {
        guard let parent = uplink.upstream else { return }
        var message = UpstreamRequest(
            Uplink.url(of: parent, path: DiagnosticRequest.path, query: "id=\(request.id)"), limit: 4096)
        message.method = .change(
            UpstreamWriteRequest(.post, contentType: "application/octet-stream", body: .bytes(bytes)))
        message.timeout = request.timeout
        let clock = environment.value.clock
        for attempt in 1...Self.uploadAttempts {
            do {
                _ = try await uplink.send(message, environment.value).whole()
                return
            } catch {
                logger.debug("failed to upload the answer to a diagnostic request: \(error)")
                try? await clock.monotonic.sleep(until: clock.now + .seconds(attempt), tolerance: nil)
            }
        }
    }
}

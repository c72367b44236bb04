import Access
import Bandwidth
import FleetRelay
import FleetSite
import Gossip
import HTTPFront
import Support
import Upstream

/// A regional parent's part in one sealed request: it passes the bytes on to its own parents, and their response back.
struct ParentRelay: Responder {
    /// Below the timeout of the sender, which then learns the reason.
    private static let timeout = Duration.seconds(15)
    /// In seconds. It exceeds the longest heartbeat of a poll.
    private static let longestWait = 660

    private let fleet: FleetService
    private let sealed: [UInt8]?

    /// - Parameter sealed: the request's body, or nil to read it once the caller is admitted.
    static func respond(to request: Request, _ fleet: FleetService, sealed: [UInt8]?) -> Answer {
        let gate = LoginGate(ParentRelay(fleet: fleet, sealed: sealed), access: fleet.environment.access) {
            .text($0.status, $0.reason, headers: $0.headers)
        }
        return gate.respond(to: request)
    }

    func respond(to request: Request) -> Answer {
        .later {
            do {
                try await SyncResponder(fleet, isForMembers: false).admit(request)
            } catch let denial as AccessDenial {
                return .text(denial.status, denial.reason, headers: denial.headers)
            } catch {
                return .text(.serviceUnavailable, "\(error)")
            }
            let bytes: [UInt8]
            do { bytes = try await body(of: request) } catch { return RelayResponder.rejection(error) }
            // As a client's traffic, the reports of other sites would keep pausing this node's downloads.
            return await Flow.$isPrefetch.withValue(true) { await passOn(bytes, in: request) }
        }
    }

    private func body(of request: Request) async throws -> [UInt8] {
        if let sealed { return sealed }
        let bytes = try await RelayResponder.body(of: request)
        // A malformed request is not worth the WAN link.
        _ = try SealedRequest.open(bytes, with: fleet.environment.node.key)
        return bytes
    }

    private func passOn(_ sealed: [UInt8], in request: Request) async -> Response {
        let chain = RequestChain(via: request.headers["Via"] ?? "")
        let hop = RequestChain.Hop(id: Base64URL.encode(Array(fleet.node.bytes.prefix(9))))
        if let reason = chain.rejectionReason(at: hop) { return .text(Status(508), reason) }
        let seconds = QueryFields(request.query).values(RelayRoute.waitField).first.flatMap { Int($0) }
        let longPoll = seconds.map { Duration.seconds(min(max(1, $0), Self.longestWait)) }

        var outage: String?
        for parent in fleet.site.parentsByReachability {
            var message = RelayRoute.request(sealed, to: parent, longPoll: longPoll)
            message.timeout = longPoll ?? Self.timeout
            message.via = chain.via(hop)
            do throws(UpstreamFailure) {
                let response = try await fleet.environment.transport.get(message)
                fleet.site.noteRelayedRequest()
                return Self.passingBack(response)
            } catch {
                switch error {
                case .refused(let refusal) where RelayRoute.isUnsupported(refusal): continue
                case .refused(let refusal): outage = RelayRoute.reason(of: refusal)
                default: outage = "\(error)"
                }
            }
        }
        let name = fleet.environment.name
        guard let outage else { return .text(.notFound, "no parent of \(name) takes this sealed request") }
        return .text(Status(502), "\(name) cannot pass the request on: \(outage)")
    }

    private static func passingBack(_ response: UpstreamResponse) -> Response {
        guard let length = response.metadata.length else {
            return RelayResponder.streaming(RelayedBody(body: response.body))
        }
        return Response(status: .ok, body: .stream(length: length, RelayedBody(body: response.body)))
    }
}

private struct RelayedBody: BodyProducer {
    let body: any UpstreamBody

    func next() async throws -> BodyPart? { try await body.next().map(BodyPart.bytes) }
    func cancelled() { body.cancel() }
}

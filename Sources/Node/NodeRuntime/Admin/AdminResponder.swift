import Access
import HTTPFront
import NodeCluster
import NodeConfig
import OperatorAPI
import PullThrough

/// Serves the admin API of a running node to commands on the same machine.
///
/// A request must meet three conditions: it arrives over the control socket or loopback, it is a POST, and it
/// carries the token from the run file, which only the node's own user can read. A browser, a reverse proxy or
/// another user of the machine meets at most the first two.
package struct AdminResponder: Responder {
    private let token: [UInt8]
    private let streams: [String: Stream]
    private let calls: Router

    /// Makes the node reload its configuration.
    package typealias Reload = @Sendable () async throws -> ReloadReport
    /// Performs a call whose request and response are binary and unlimited in size. Returns the body of the response.
    package typealias Stream = @Sendable (Request) async throws -> any BodyProducer

    /// - Parameters:
    ///   - cluster: nil if the node is not in a cluster.
    ///   - streams: the binary calls, by their paths.
    ///   - others: the calls that other components perform.
    package init(
        administration: any StoreAdministration, token: String, audit: any AuditLog,
        cluster: (any ClusterAdministration)? = nil, peers: PeersReport? = nil,
        streams: [String: Stream] = [:], others: [OperatorHandler] = [],
        reload: @escaping Reload = { ReloadReport() }
    ) {
        self.token = Array("Bearer \(token)".utf8)
        self.streams = streams
        let handlers =
            AdminHandlers.node(cluster: cluster, peers: peers, reload: reload)
            + AdminHandlers.store(administration) + others
        calls = Router(OperatorDispatcher.routes(handlers, access: AuthenticatedCommand(), audit: audit))
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        streams[target] != nil
    }

    package func respond(to request: Request) -> Answer {
        guard request.isLoopback else {
            return .now(
                .text(.forbidden, "The admin API accepts only connections from the node's own machine."))
        }
        guard request.method == .post else {
            return .now(.text(.methodNotAllowed, "Use POST.", headers: ["Allow": "POST"]))
        }
        guard isAuthentic(request.headers["Authorization"]) else {
            return .now(
                .text(
                    .unauthorized,
                    "The admin token from the node's run file is missing or invalid; use the edgenode command.",
                    headers: ["WWW-Authenticate": "Bearer realm=\"edgenode\""]))
        }
        if let stream = streams[request.target] {
            return .later {
                request.upload?.admit()
                do { return .file(try await stream(request)) } catch {
                    return .adminFailure(error)
                }
            }
        }
        guard let dispatcher = calls.responder(for: request.target)
        else {
            return .now(
                .text(
                    .notFound,
                    "The running node does not know this command. If edgenode was upgraded, restart the node."
                ))
        }
        return dispatcher.respond(to: request)
    }

    /// Compares the header with the token in constant time.
    private func isAuthentic(_ header: String?) -> Bool {
        guard let given = header.map({ Array($0.utf8) }), given.count == token.count else { return false }
        return zip(given, token).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) } == 0
    }
}

/// Admits the requests whose token `AdminResponder` has checked.
private struct AuthenticatedCommand: AccessControl {
    func admit(_ request: Request, to resource: AccessResource) -> AccessDecision { .now(.success(.command)) }
}

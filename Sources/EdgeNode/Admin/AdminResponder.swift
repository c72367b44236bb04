import Bundles
import FleetSite
import FoundationEssentials
import HTTPFront
import NIOCore
import NodeCluster
import NodeConfig
import PullThrough

/// Serves the admin API of a running node to commands on the same machine.
///
/// A request must meet three conditions: it arrives over the control socket or loopback, it is a POST, and it
/// carries the token from the run file, which only the node's own user can read. A browser, a reverse proxy or
/// another user of the machine meets at most the first two.
package struct AdminResponder: Responder {
    private let administration: any StoreAdministration
    private let token: [UInt8]
    private let audit: any AuditLog
    private let cluster: (any ClusterAdministration)?
    private let peers: PeersReport?
    private let backup: BackupResponder?
    private let runners: RunnerService?
    private let reload: Reload
    /// The calls that other components serve.
    private var otherHandlers: [AdminHandler] = []

    /// Makes the node reload its configuration.
    package typealias Reload = @Sendable () async throws -> ReloadReport

    /// - Parameter cluster: nil if the node is not in a cluster.
    package init(
        administration: any StoreAdministration, token: String, audit: any AuditLog,
        cluster: (any ClusterAdministration)? = nil, peers: PeersReport? = nil,
        backup: BackupResponder? = nil,
        runners: RunnerService? = nil, reload: @escaping Reload = { ReloadReport() }
    ) {
        self.reload = reload
        self.backup = backup
        self.runners = runners
        self.administration = administration
        (self.cluster, self.peers) = (cluster, peers)
        self.token = Array("Bearer \(token)".utf8)
        self.audit = audit
    }

    func adding(_ handler: AdminHandler) -> AdminResponder {
        var responder = self
        responder.otherHandlers.append(handler)
        return responder
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        backup?.call(at: target) != nil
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
        if let backup, let call = backup.call(at: request.target) {
            return AdminHandler.answer { AdminHandler.file(try await backup.answer(call, request)) }
        }
        let name = request.target.dropFirst(AdminProtocol.prefix.count)
        guard let handler = (nodeHandlers + storeHandlers + otherHandlers).first(where: { $0.name == name })
        else {
            return .now(
                .text(
                    .notFound,
                    "The running node does not know this command. If edgenode was upgraded, restart the node."
                ))
        }
        return handler.respond(request)
    }

    /// Compares the header with the token in constant time.
    private func isAuthentic(_ header: String?) -> Bool {
        guard let given = header.map({ Array($0.utf8) }), given.count == token.count else { return false }
        return zip(given, token).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) } == 0
    }

    private var nodeHandlers: [AdminHandler] {
        [
            .result(AdminProtocol.reload) { _ in try await reload() },
            .result(AdminProtocol.runner) { try await runners?.handle($0) },
            .result(AdminProtocol.peers) { _ in await peers?.summary() },
            .result(AdminProtocol.probePeers) { _ in await cluster?.tryPeers() ?? [] },
            .result(AdminProtocol.applyRevocations) { _ in
                try cluster?.reloadRevocations()
                return cluster != nil
            },
            .result(AdminProtocol.rotateKeys) {
                try await cluster?.rotateKeys(force: $0.force == true) ?? []
            },
            AdminHandler(AdminProtocol.getCertificate) { input, _ in
                guard let certificate = input.certificate else {
                    let known: Data = await cluster?.certificate(of: input.node) ?? Data()
                    return AdminHandler.lines(.array(try AdminProtocol.getCertificate.line(known)))
                }
                let isNewer = await cluster?.apply(certificate: certificate) == true
                return AdminHandler.lines(.array(try AdminProtocol.applyCertificate.line(isNewer)))
            },
        ]
    }

    private var storeHandlers: [AdminHandler] {
        [
            AdminHandler(AdminProtocol.pins) { _, _ in
                let list = try await AdminProtocol.PinList(
                    pins: administration.pins(), holds: administration.holds())
                return AdminHandler.lines(.array(try AdminProtocol.encode(list)))
            },
            .result(AdminProtocol.attribute) {
                try await administration.attribute($0.patterns, to: $0.owner)
                return true
            },
            pinHandler(AdminProtocol.pin, .pin) {
                try await administration.pin($0)
                return true
            },
            pinHandler(AdminProtocol.unpin, .unpin) { try await administration.unpin($0) },
            .result(AdminProtocol.missing) { try await administration.missing($0.contents) },
            .result(AdminProtocol.checkIndex) { _ in try await administration.checkIndex() },
            .result(AdminProtocol.planExport) { try await administration.planExport($0) },
            .operation(AdminProtocol.verify) { try await administration.verify($1) },
            .operation(AdminProtocol.collect) { input, _ in
                try await administration.collect(purges: input.purge == true)
            },
            .operation(AdminProtocol.undelete) { input, _ in try await administration.undelete(input) },
            .operation(AdminProtocol.retention) { input, _ in try await administration.applyRetention(input)
            },
            .operation(AdminProtocol.importing) { try await administration.importing($0, $1) },
            AdminHandler(AdminProtocol.export) { input, _ in
                let (byteCount, body) = try await administration.export(input)
                return AdminHandler.file(body, byteCount: byteCount)
            },
            AdminHandler(AdminProtocol.inventory) { _, _ in
                AdminHandler.file(try await administration.inventory())
            },
        ]
    }

    /// - Parameter change: returns whether it changed a pin, which is then recorded in the audit log.
    private func pinHandler(
        _ call: AdminCall<AdminProtocol.PatternRequest, Bool>, _ action: AuditEvent.Action,
        change: @escaping @Sendable (String) async throws -> Bool
    ) -> AdminHandler {
        AdminHandler(call) { input, request in
            guard AdminProtocol.isPattern(input.pattern) else {
                return .text(.badRequest, "The pattern must have 1 to 1024 bytes and no control characters.")
            }
            let isChanged = try await change(input.pattern)
            if isChanged {
                audit.record(AuditEvent(action, input.pattern, client: request.remoteAddress?.ipAddress))
            }
            return AdminHandler.lines(.array(try call.line(isChanged)))
        }
    }
}

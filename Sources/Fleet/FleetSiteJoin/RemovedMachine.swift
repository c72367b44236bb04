import AsyncHTTPClient
import FleetModel
import FleetProblems
import NIOCore
import NIOPosix
import NIOSSL
import NodeTrust
import Problems
import Support

/// A removed node that still answers at its last address.
struct RemovedMachine {
    /// Why the site's clients may still use the machine.
    let problem: Problem?

    /// Notifies the machine of its removal, and reads its refresh data. Fails if nothing answers, or another node does.
    ///
    /// The server is not verified, because the node of an earlier site has another CA. The request has no secret, and the
    /// answer can only cause a warning.
    init?(_ node: SiteRecord.Node, at host: String, port: Int, proof: String) async {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.certificateVerification = .none
        var configuration = HTTPClient.Configuration(tlsConfiguration: tls, redirectConfiguration: .disallow)
        configuration.timeout = .init(connect: .seconds(3), read: .seconds(10))
        configuration.connectionPool.retryConnectionEstablishment = false
        let client = HTTPClient(eventLoopGroupProvider: .singleton, configuration: configuration)
        defer { client.shutdown { _ in } }
        let request = HTTPClientRequest(url: "https://\(host):\(port)/client-config/refresh?removed=\(proof)")
        let body = try? await withThrowingTaskGroup(of: ByteBuffer?.self) { group -> ByteBuffer? in
            group.addTask {
                try await client.execute(request, timeout: .seconds(10)).body.collect(upTo: 65_536)
            }
            // The request's timeout does not cover a body that arrives slowly.
            group.addTask {
                try await Task.sleep(for: .seconds(15))
                return nil
            }
            defer { group.cancelAll() }
            return try await group.next() ?? nil
        }
        guard let body else { return nil }
        let lines = String(buffer: body).split(separator: "\n").map(String.init)
        let id = SiteRecord.Node.clientID(ofKey: node.key)
        // A node of release 0.5.0 sends no ID.
        guard lines.first == "edgenode-refresh 1",
            lines.allSatisfy({ !$0.hasPrefix("id ") || $0 == "id \(id)" })
        else { return nil }
        if !lines.contains("removed \(id)") {
            problem = Problem(.removedNodeRunning, subject: host, ["name": node.name])
        } else if lines.contains("served") {
            problem = Problem(.removedNodeServing, subject: host, ["name": node.name])
        } else {
            problem = nil
        }
    }
}

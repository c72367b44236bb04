import AsyncHTTPClient
import FeatureSettings
import NIOCore
import NIOHTTP1
import NIOSSL
import Support
import Upstream

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// Sends requests to the Kubernetes API as a service account.
package struct KubernetesClient: Sendable {
    /// A response with a status other than 2xx.
    package struct StatusError: Error, CustomStringConvertible {
        package let code: Int

        package var description: String { "status \(code)" }
        var isRefusal: Bool { code == 401 || code == 403 }
    }

    /// The `timeout` of a client that watches.
    static let watchTimeout = Duration.seconds(watchSeconds + 30)
    private static let watchSeconds = 600
    private static let sizeLimit = 64 << 20
    private static let eventLimit = 8 << 20

    private let api: KeepSettings.Kubernetes
    private let client: HTTPClient
    private let timeout: Duration

    /// Runs `body` with a client, and closes its connections afterwards.
    /// - Parameter timeout: the longest wait for a response or for the next part of its body.
    package static func with<Value>(
        _ api: KeepSettings.Kubernetes, timeout: Duration = .seconds(10),
        _ body: (KubernetesClient) async throws -> Value
    ) async rethrows -> Value {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.trustRoots = .file(api.caFile)
        let configuration = HTTPClient.Configuration.base(
            tls: tls, timeout: .init(connect: .seconds(10), read: TimeAmount(timeout)))
        let client = HTTPClient(eventLoopGroupProvider: .singleton, configuration: configuration)
        defer { client.shutdown { _ in } }
        return try await body(KubernetesClient(api: api, client: client, timeout: timeout))
    }

    /// Returns the namespace of the service account, from the file next to its token.
    package func namespace() async throws -> String {
        let directory = api.tokenFile.split(separator: "/", omittingEmptySubsequences: false).dropLast()
        return try await firstLine(of: (directory + ["namespace"]).joined(separator: "/"))
    }

    /// - Parameter target: the path and query without the leading slash, such as `api/v1/nodes`.
    package func get<Value: Decodable>(_ type: Value.Type, _ target: String) async throws -> Value {
        try JSONDecoder().decode(type, from: Data(try await send("GET", target)))
    }

    /// Returns the response's body. The body of a `PATCH` is a JSON merge patch.
    @discardableResult
    package func send(_ method: String, _ target: String, json: [UInt8]? = nil) async throws -> [UInt8] {
        Array(try await stream(method, target, json: json).collect(upTo: Self.sizeLimit).readableBytesView)
    }

    /// Like `send`, but returns the body as it arrives.
    package func stream(_ method: String, _ target: String, json: [UInt8]? = nil) async throws
        -> HTTPClientResponse.Body
    {
        var request = HTTPClientRequest(url: "\(api.server)/\(target)")
        request.method = HTTPMethod(rawValue: method)
        // The kubelet renews the token.
        request.headers.add(name: "Authorization", value: "Bearer \(try await firstLine(of: api.tokenFile))")
        if let json {
            let type = method == "PATCH" ? "application/merge-patch+json" : "application/json"
            request.headers.add(name: "Content-Type", value: type)
            request.body = .bytes(ByteBuffer(bytes: json))
        }
        let response = try await client.execute(request, timeout: TimeAmount(min(timeout, .seconds(60))))
        guard (200..<300).contains(response.status.code) else {
            throw StatusError(code: Int(response.status.code))
        }
        return response.body
    }

    /// Passes the type and the JSON text of each event to `handle`. Returns when the server ends the watch.
    func watch(_ resource: String, query: String, _ handle: (String, Data) throws -> Void) async throws {
        struct Event: Decodable { var type: String }
        var rest: [UInt8] = []
        let target = "\(resource)?watch=1&\(query)&timeoutSeconds=\(Self.watchSeconds)"
        for try await part in try await stream("GET", target) {
            rest += part.readableBytesView
            guard rest.count <= Self.eventLimit else {
                throw CommandFailure(.badData, "an event is larger than 8 MiB")
            }
            guard part.readableBytesView.contains(UInt8(ascii: "\n")),
                let end = rest.lastIndex(of: UInt8(ascii: "\n"))
            else { continue }
            for line in rest[..<end].split(separator: UInt8(ascii: "\n")).map({ Data($0) }) {
                let type = try JSONDecoder().decode(Event.self, from: line).type
                guard type != "ERROR" else { return }
                try handle(type, line)
            }
            rest.removeSubrange(...end)
        }
    }

    private func firstLine(of path: String) async throws -> String {
        try await StateFile.onThread { try TextFile.firstLine(of: path) ?? "" }
    }
}

import Bandwidth
import HTTPFront
import NIOCore
import OCI
import PullThrough
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// Fetches content into the store by requesting it from the node's own endpoints, with the rights of its commands.
/// The downloads yield to those of clients.
package struct LocalFetcher: Sendable {
    package struct Reply: Sendable {
        package let headers: Headers
        package let body: [UInt8]
    }

    /// An error response, or a body that broke off.
    package struct Failure: Error, CustomStringConvertible {
        package let status: Int
        /// Whether the upstream is unavailable, which can also have the status 404.
        package let isTemporary: Bool
        package let description: String
    }

    /// False if a client waits for the result.
    package var isPrefetch = true
    private let responder: any Responder
    private let secret: String

    /// - Parameter secret: the token with which the node's own commands authenticate.
    package init(_ responder: any Responder, secret: String) {
        (self.responder, self.secret) = (responder, secret)
    }

    /// - Parameters:
    ///   - limit: the number of bytes of the body to return. The rest is only stored.
    ///   - revalidates: whether a cached tag or list must be checked with the upstream.
    ///   - received: called with the size of each part of the body.
    @discardableResult
    package func get(
        _ target: String, keeping limit: Int64 = 0, revalidates: Bool = false,
        received: (Int64) -> Void = { _ in }
    ) async throws -> Reply {
        let parts = target.split(separator: "?", maxSplits: 1)
        var headers: Headers = ["Authorization": "Bearer \(secret)"]
        if target.contains("/manifests/") {
            headers.add("Accept", MediaType.manifests.joined(separator: ", "))
        }
        if revalidates { headers.add("Cache-Control", "no-cache") }
        let request = Request(
            target: String(parts[0]), query: parts.dropFirst().first.map(String.init), headers: headers,
            isLoopback: true)
        return try await Flow.$isPrefetch.withValue(isPrefetch) {
            let response = await responder.respond(to: request).response()
            let (isSuccess, body) = (response.status == .ok, BodyParts(response.body))
            defer { body.cancelled() }
            var (bytes, room) = ([UInt8](), isSuccess ? limit : 64 << 10)
            while let part = try await body.next() {
                try Task.checkCancellation()
                if isSuccess { received(part.byteCount) }
                guard room > 0 else { continue }
                bytes += try await part.prefix(room)
                room -= part.byteCount
            }
            try Task.checkCancellation()
            guard isSuccess else {
                throw Failure(
                    status: response.status.code, isTemporary: response.headers["Retry-After"] != nil,
                    description: "\(response.status.code)\(errorSuffix(of: bytes))")
            }
            return Reply(headers: response.headers, body: bytes)
        }
    }
}

/// Returns a colon followed by the first line of an error response, or by the messages of a registry error.
package func errorSuffix(of body: [UInt8]) -> String {
    /// OCI distribution specification 1.1, "Error Codes".
    struct RegistryErrors: Decodable {
        struct Entry: Decodable {
            var code: String
            var message: String?
        }

        var errors: [Entry]
    }
    if let errors = try? JSONDecoder().decode(RegistryErrors.self, from: Data(body)) {
        return ": " + errors.errors.map { $0.message ?? $0.code }.joined(separator: "; ").prefix(500)
    }
    return String(decoding: body, as: UTF8.self).split(separator: "\n").first.map { ": \($0.prefix(300))" }
        ?? ""
}

extension Repository {
    /// Returns the request path and query for a resource of this repository, such as `manifests/1.0`. The registry
    /// goes in the path if it has the form of a host name, which gives the most helpful errors.
    package func requestTarget(_ resource: String) -> String {
        ImageReference.isHost(registry.text)
            ? "/v2/\(self)/\(resource)" : "/v2/\(name)/\(resource)?ns=\(registry)"
    }
}

extension BodyPart {
    fileprivate func prefix(_ count: Int64) async throws -> [UInt8] {
        switch self {
        case .bytes(let buffer): Array(buffer.readableBytesView.prefix(Int(count)))
        case .file(let slice):
            try await FileBytes.read(
                FileSlice(
                    file: slice.file,
                    range: slice.range.lowerBound..<slice.range.lowerBound + min(count, slice.count)))
        }
    }
}

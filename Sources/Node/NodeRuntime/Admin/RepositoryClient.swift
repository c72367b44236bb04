import FoundationEssentials
import NIOCore
import OCI
import Support

/// Pushes to and pulls from one repository of a node.
package struct RepositoryClient {
    package let reference: ImageReference
    private let node: NodeClient
    private let base: String
    /// Names the registry, unless the image's name has no host.
    private let query: [String]

    package init(_ image: String, at node: NodeClient) throws(CommandFailure) {
        do { reference = try ImageReference(parsing: image) } catch {
            throw CommandFailure(.usage, "\(QuotedText(image)) is not an image's name: \(error)")
        }
        self.node = node
        base = "/v2/\(reference.repository.name)"
        let hasHost = image.hasPrefix("\(reference.repository.registry)/")
        query = hasHost ? ["ns=\(reference.repository.registry)"] : []
    }

    package func push(blob: [UInt8]) async throws {
        let answer = try await node.get(
            path("blobs/uploads/", ["digest=\(Digest(of: blob))"]), method: .post, body: Data(blob),
            headers: [("Content-Type", MediaType.octets)], timeout: .hours(12))
        try check(answer, is: 201)
    }

    package func push(manifest: [UInt8], type: String, as name: String) async throws {
        let answer = try await node.get(
            path("manifests/\(name)"), method: .put, body: Data(manifest), headers: [("Content-Type", type)],
            timeout: .minutes(10))
        try check(answer, is: 201)
    }

    package func manifest(_ digest: Digest) async throws -> Manifest {
        try Manifest(parsing: try await pull("manifests", digest, limit: Manifest.limit))
    }

    package func blob(_ digest: Digest, size: Int64) async throws -> [UInt8] {
        try await pull("blobs", digest, limit: size)
    }

    /// Verifies the digest, because the caller may be more privileged than the node.
    private func pull(_ kind: String, _ digest: Digest, limit: Int64) async throws -> [UInt8] {
        let answer = try await node.get(
            path("\(kind)/\(digest)"), headers: [("Accept", MediaType.manifests.joined(separator: ", "))],
            keeping: Int(clamping: limit), timeout: .minutes(10))
        try check(answer, is: 200)
        guard Digest(digest.algorithm, of: answer.body) == digest else {
            throw CommandFailure(.badData, "the node sent other bytes than \(digest); run edgenode verify")
        }
        return answer.body
    }

    private func path(_ rest: String, _ fields: [String] = []) -> String {
        let fields = fields + query
        return "\(base)/\(rest)" + (fields.isEmpty ? "" : "?" + fields.joined(separator: "&"))
    }

    private func check(_ answer: NodeClient.Answer, is status: Int) throws(CommandFailure) {
        guard answer.status != status else { return }
        let body = answer.text.prefix(500).trimmed(of: \.isWhitespace)
        let text = "the node responded with status \(answer.status): \(body)"
        throw [401, 403].contains(answer.status)
            ? CommandFailure(.noPermission, text + node.loginHint) : CommandFailure(.unavailable, text)
    }
}

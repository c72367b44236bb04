import Certificates
import FleetModel
import Glibc
import NodeConfig
import NodeTrust
import Support
import Upstream

extension HeadOfficeClient {
    /// Posts JSON to the head office that a token names, after verifying it with the token's fingerprint.
    /// - Throws: `Refusal` or `CommandFailure`.
    package func post<Reply: Decodable>(_ body: some Encodable, to path: String, of token: SiteToken)
        async throws -> Reply
    {
        let base = try UpstreamURL(parsing: token.url)
        var pem: String?
        if let fingerprint = token.fingerprint {
            pem = try await authority(of: base, fingerprint: fingerprint).pem
        }
        // `trusting` needs the site's directory, which must not remain on a node without a site.
        defer { rmdir(SiteEnrollment.Files(dataDirectory: configuration.node.dataDirectory).directory) }
        let request = UpstreamWriteRequest(
            .post, contentType: "application/json", body: .bytes(try JSONCoding.encode(body)))
        return try await trusting(pem) {
            try await $0.send(.change(request), to: base.appending(path), .none)
        }
    }
}

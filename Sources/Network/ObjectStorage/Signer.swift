import CCipher
import Support
import Upstream

import struct FoundationEssentials.Date

/// Signs requests with AWS Signature Version 4. It signs as few headers as possible, because some servers refuse others.
package struct Signer: Sendable {
    package typealias Fields = [String: String]

    package static let unsignedPayload = "UNSIGNED-PAYLOAD"

    private let credentials: AWSCredentials
    private let scope: [String]
    private let time: String

    package init(_ credentials: AWSCredentials, region: String, service: String, time: Date) {
        self.time = time.ISO8601Format().filter { $0 != "-" && $0 != ":" }
        (self.credentials, scope) = (
            credentials, [String(self.time.prefix(8)), region, service, "aws4_request"]
        )
    }

    /// Returns a query or a form in canonical order and encoding.
    package static func encode(_ fields: Fields) -> String {
        fields.sorted { $0.key < $1.key }.map { "\($0)=\(PercentEncoding.encodeQuery($1))" }.joined(
            separator: "&")
    }

    /// Returns `headers` with those that authenticate the request.
    /// - Parameters:
    ///   - url: its query must come from `encode`.
    ///   - headers: with lower-case names.
    ///   - payload: the SHA-256 of the body in hex, or `unsignedPayload`.
    package func headers(_ method: String, _ url: UpstreamURL, _ headers: Fields = [:], payload: String)
        -> Fields
    {
        var headers = headers
        (headers["x-amz-date"], headers["x-amz-content-sha256"]) = (time, payload)
        headers["x-amz-security-token"] = credentials.sessionToken
        let (names, signature) = sign(method, url, headers, payload: payload)
        headers["authorization"] =
            "AWS4-HMAC-SHA256 Credential=\(credential), SignedHeaders=\(names), Signature=\(signature)"
        return headers
    }

    /// Returns a URL that the server accepts only for `seconds` after this signer's time.
    func presigned(_ method: String, _ url: UpstreamURL, _ headers: Fields, seconds: Int) -> UpstreamURL {
        var fields = [
            "X-Amz-Algorithm": "AWS4-HMAC-SHA256", "X-Amz-Credential": credential, "X-Amz-Date": time,
            "X-Amz-Expires": "\(seconds)",
            "X-Amz-SignedHeaders": (headers.keys + ["host"]).sorted().joined(separator: ";"),
        ]
        fields["X-Amz-Security-Token"] = credentials.sessionToken
        let unsigned = UpstreamURL(origin: url.origin, path: url.path, query: Self.encode(fields))
        fields["X-Amz-Signature"] = sign(method, unsigned, headers, payload: Self.unsignedPayload).signature
        return UpstreamURL(origin: url.origin, path: url.path, query: Self.encode(fields))
    }

    private var credential: String { ([credentials.accessKeyID] + scope).joined(separator: "/") }

    private func sign(_ method: String, _ url: UpstreamURL, _ headers: Fields, payload: String) -> (
        names: String, signature: String
    ) {
        let signed = headers.merging(["host": url.origin.authority]) { $1 }.sorted { $0.key < $1.key }
        let names = signed.map(\.key).joined(separator: ";")
        let request = [
            method, url.path, url.query ?? "", signed.map { "\($0):\($1)\n" }.joined(), names, payload,
        ]
        let text = [
            "AWS4-HMAC-SHA256", time, scope.joined(separator: "/"),
            Digest(of: request.joined(separator: "\n").utf8).hex,
        ]
        let key = Array("AWS4\(credentials.secretKey)".utf8)
        return (names, Hex.encode((scope + [text.joined(separator: "\n")]).reduce(key, Self.authenticate)))
    }

    private static func authenticate(key: [UInt8], _ text: String) -> [UInt8] {
        var code = [UInt8](repeating: 0, count: 32)
        HMAC(EVP_sha256(), key, Int32(key.count), Array(text.utf8), text.utf8.count, &code, nil)
        return code
    }
}

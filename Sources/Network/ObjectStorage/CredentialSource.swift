import NIOPosix
import Support
import Synchronization
import Upstream

import struct FoundationEssentials.Data
import struct FoundationEssentials.Date
import class FoundationEssentials.JSONDecoder

package struct AWSCredentials: Sendable, CustomStringConvertible {
    let accessKeyID: String
    let secretKey: String
    let sessionToken: String?

    package var description: String { accessKeyID }
}

/// Finds AWS credentials, and renews them before they expire (docs/hosting/hosting.md).
package final class CredentialSource: Sendable {
    private typealias Found = (credentials: AWSCredentials, lifetime: Duration)

    /// Temporary credentials last at least 15 minutes, and the metadata service replaces them 5 minutes before their end.
    /// Their expiry time is not used, because this machine's clock may be wrong.
    private static let (fileLifetime, temporaryLifetime) = (Duration.seconds(30), Duration.seconds(240))

    private let settings: AWSSettings
    private let region: String
    private let transport: any UpstreamTransport
    private let cached = Mutex<
        (credentials: AWSCredentials, until: ContinuousClock.Instant, age: ContinuousClock.Instant)?
    >(nil)
    private let lookups = SingleFlight<Bool, Result<AWSCredentials, BucketError>>()

    /// - Parameter region: that of the default STS endpoint.
    package init(_ settings: AWSSettings, region: String, transport: any UpstreamTransport) {
        (self.settings, self.region, self.transport) = (settings, region, transport)
    }

    package func current() async throws(BucketError) -> AWSCredentials {
        if let known = cached.withLock({ $0 }), .now < known.until { return known.credentials }
        let result = try? await lookups.run(true) { await self.renew() }
        return try (result?.0 ?? .failure(BucketError(.unavailable, "the request was canceled"))).get()
    }

    /// Has the credentials looked up again, unless they were a moment ago.
    package func wereRejected() {
        cached.withLock { if let known = $0, .now - known.age > .seconds(2) { $0 = nil } }
    }

    private func renew() async -> Result<AWSCredentials, BucketError> {
        do {
            let (credentials, lifetime) = try await find()
            let sent = credentials.accessKeyID + (credentials.sessionToken ?? "")
            guard !credentials.secretKey.isEmpty, !sent.isEmpty,
                sent.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f })
            else {
                throw BucketError(.credentials, "a key is empty or contains invalid characters")
            }
            cached.withLock { $0 = (credentials, .now + lifetime, .now) }
            return .success(credentials)
        } catch {
            // The last ones may outlast an outage of their issuer.
            return cached.withLock { known in
                known?.until = .now + Self.fileLifetime
                return known.map { .success($0.credentials) }
                    ?? .failure(BucketError(.credentials, "no AWS credentials: \(error)"))
            }
        }
    }

    private func variable(_ name: String) -> String? {
        settings.environment["AWS_" + name].flatMap { $0.isEmpty ? nil : $0 }
    }

    private func find() async throws -> Found {
        if let id = settings.accessKeyID, let file = settings.secretKeyFile {
            return (
                AWSCredentials(
                    accessKeyID: id, secretKey: try await Self.readSecret(from: file), sessionToken: nil),
                Self.fileLifetime
            )
        }
        if let role = settings.roleARN, let file = settings.webIdentityTokenFile {
            return try await assume(role, tokenFile: file)
        }
        if let url = settings.metadataURL { return try await askMetadataService(url) }
        if let id = variable("ACCESS_KEY_ID"), let secret = variable("SECRET_ACCESS_KEY") {
            return (
                AWSCredentials(accessKeyID: id, secretKey: secret, sessionToken: variable("SESSION_TOKEN")),
                Self.temporaryLifetime
            )
        }
        if let role = variable("ROLE_ARN"), let file = variable("WEB_IDENTITY_TOKEN_FILE") {
            return try await assume(role, tokenFile: file)
        }
        if let url = variable("CONTAINER_CREDENTIALS_FULL_URI"),
            let file = variable("CONTAINER_AUTHORIZATION_TOKEN_FILE")
        {
            return try Self.parse(
                json: try await send(
                    UpstreamURL(parsing: url), ["authorization": try await Self.readSecret(from: file)]))
        }
        throw BucketError(
            .credentials,
            "set aws.access_key_id and aws.secret_key_file, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
    }

    private static func readSecret(from file: String) async throws -> String {
        let secret = TextDecoding.word(
            try await NIOThreadPool.singleton.runIfActive { try TextFile.firstLine(of: file) } ?? "")
        guard !secret.isEmpty else { throw BucketError(.credentials, "\(file) is empty") }
        return secret
    }

    private func assume(_ role: String, tokenFile: String) async throws -> Found {
        let url =
            try settings.stsURL
            ?? UpstreamURL(parsing: variable("ENDPOINT_URL_STS") ?? "https://sts.\(region).amazonaws.com")
        let form = Signer.encode([
            "Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15", "RoleArn": role,
            "RoleSessionName": "edgenode", "WebIdentityToken": try await Self.readSecret(from: tokenFile),
        ])
        let reply = XMLFragment(try await send(url, method: .form(form)))
        return try Self.temporary(reply["AccessKeyId"], reply["SecretAccessKey"], reply["SessionToken"])
    }

    private func askMetadataService(_ base: UpstreamURL) async throws -> Found {
        let token = try await send(
            base.appending("latest/api/token"), ["x-aws-ec2-metadata-token-ttl-seconds": "60"],
            method: .change(UpstreamWriteRequest(.put, body: .bytes([]))))
        let headers = ["x-aws-ec2-metadata-token": String(decoding: token, as: UTF8.self)]
        let roles = base.appending("latest/meta-data/iam/security-credentials/")
        let role = String(decoding: try await send(roles, headers).prefix { $0 > 0x20 }, as: UTF8.self)
        return try Self.parse(
            json: try await send(roles.appending(PercentEncoding.encodePath(role)), headers))
    }

    private func send(
        _ url: UpstreamURL, _ headers: Signer.Fields = [:], method: UpstreamRequest.Method = .get
    ) async throws -> [UInt8] {
        var request = UpstreamRequest(url, limit: 64 << 10, method: method, authorization: .none)
        (request.ownHeaders, request.timeout) = (headers, .seconds(10))
        do throws(UpstreamFailure) { return try await transport.get(request).body.whole() } catch {
            guard case .refused(let refusal) = error, let code = XMLFragment(refusal.body)["Code"] else {
                throw error
            }
            throw BucketError(.credentials, "\(error): \(BucketError.quote(code))")
        }
    }

    private static func parse(json: [UInt8]) throws -> Found {
        let fields = try? JSONDecoder().decode([String: String].self, from: Data(json))
        return try temporary(fields?["AccessKeyId"], fields?["SecretAccessKey"], fields?["Token"])
    }

    private static func temporary(_ id: String?, _ secret: String?, _ token: String?) throws -> Found {
        guard let id, let secret else {
            throw BucketError(.credentials, "the response of their issuer contains none")
        }
        return (AWSCredentials(accessKeyID: id, secretKey: secret, sessionToken: token), temporaryLifetime)
    }
}

import Logging
import OCI
import ObjectStorage
import Routing
import Support
import Synchronization
import Upstream

import struct FoundationEssentials.Data
import struct FoundationEssentials.Date
import class FoundationEssentials.JSONDecoder

/// Gets the password of an Amazon ECR registry with `GetAuthorizationToken`, and renews it halfway through its lifetime.
final class ECRLogin: Sendable {
    private struct Token {
        let login: ResolvedCredential
        let lifetime: Duration
        let issued = ContinuousClock.now
        var isRejected = false

        var age: Duration { .now - issued }
    }

    private struct State {
        var token: Token?
        var failure: (reason: String, time: ContinuousClock.Instant)?
        /// The seconds by which the API's clock is ahead of this machine's.
        var clockOffset = 0.0

        var unexpired: Token? { token.flatMap { $0.age < $0.lifetime ? $0 : nil } }
    }

    private struct Reply: Decodable {
        struct Entry: Decodable {
            let authorizationToken: String
            let expiresAt: Double?
        }
        let authorizationData: [Entry]
    }

    private struct Failure: Error, CustomStringConvertible { let description: String }

    private static let longestLifetime = 12.0 * 3600
    /// The pause after a failure, and the age below which a 403 is taken for a missing permission.
    private static let backoff = Duration.seconds(30)

    private let account: ECRAccount
    private let registry: RegistryHost
    private let transport: any UpstreamTransport
    private let credentials: CredentialSource
    private let logger: Logger
    private let state = Mutex(State())
    private let renewals = SingleFlight<Bool, Void>()

    init(_ account: ECRAccount, at registry: RegistryHost, transport: any UpstreamTransport, logger: Logger) {
        (self.account, self.registry, self.transport, self.logger) = (account, registry, transport, logger)
        credentials = CredentialSource(account.aws, region: account.region, transport: transport)
    }

    var latest: ResolvedCredential? { state.withLock { $0.unexpired?.login } }

    /// Why the last request for a password failed.
    var failure: String? { state.withLock { $0.failure?.reason } }

    /// Waits for the API only if there is no usable password.
    func current() async -> ResolvedCredential? {
        let (token, failure) = state.withLock { ($0.unexpired, $0.failure) }
        if let failure, .now - failure.time < Self.backoff { return token?.login }
        if let token, !token.isRejected {
            if token.age > token.lifetime / 2 { Task { await renew() } }
            return token.login
        }
        // A client that gives up must not cancel the renewal.
        await Task { await renew() }.value
        return latest
    }

    /// - Parameter isSure: whether the password is certainly invalid.
    func refused(_ login: ResolvedCredential, isSure: Bool) {
        state.withLock { state in
            guard let token = state.token, token.login == login, isSure || token.age >= Self.backoff else {
                return
            }
            state.token?.isRejected = true
        }
    }

    private func renew() async {
        _ = try? await renewals.run(true) { [self] in
            // Another renewal may have ended since the caller checked.
            let (known, failure) = state.withLock { ($0.unexpired, $0.failure) }
            if let failure, .now - failure.time < Self.backoff { return }
            if let known, !known.isRejected, known.age <= known.lifetime / 2 { return }
            do {
                let token = try await fetch()
                let hadFailed = state.withLock { state in
                    state.token = token
                    return state.failure.take() != nil
                }
                if hadFailed { logger.notice("the ECR login for \(registry) works again") }
            } catch {
                let reason = "\(error)"
                let isNew = state.withLock { exchange(&$0.failure, with: (reason, .now))?.reason != reason }
                if isNew { logger.warning("the ECR login for \(registry) failed: \(reason)") }
            }
        }
    }

    private var serverTime: Date { Date.now.addingTimeInterval(state.withLock { $0.clockOffset }) }

    private func noteTime(_ header: String?) {
        guard let seconds = header.flatMap({ HTTPDate($0)?.seconds }) else { return }
        state.withLock { $0.clockOffset = Double(seconds) - Date.now.timeIntervalSince1970 }
    }

    private func fetch(mayRetry: Bool = true) async throws -> Token {
        let (body, type) = (Array("{}".utf8), "application/x-amz-json-1.1")
        let url = account.api
        var request = UpstreamRequest(
            url, limit: 64 << 10, method: .change(UpstreamWriteRequest(.post, body: .bytes(body))),
            authorization: .none)
        let (keys, time) = (try await credentials.current(), serverTime)
        request.ownHeaders = Signer(keys, region: account.region, service: "ecr", time: time).headers(
            "POST", url,
            [
                "content-type": type,
                "x-amz-target": "AmazonEC2ContainerRegistry_V20150921.GetAuthorizationToken",
            ],
            payload: Digest(of: body).hex)
        request.timeout = .seconds(10)
        do {
            let response = try await transport.get(request)
            noteTime(response.metadata.date)
            return try token(in: try await response.body.whole())
        } catch UpstreamFailure.refused(let refusal) {
            noteTime(refusal.date)
            if mayRetry, abs(serverTime.timeIntervalSince(time)) > 120 {
                return try await fetch(mayRetry: false)
            }
            credentials.wereRejected()
            throw Failure(description: explain(refusal))
        }
    }

    private func token(in body: [UInt8]) throws -> Token {
        guard let entry = (try? JSONDecoder().decode(Reply.self, from: Data(body)))?.authorizationData.first,
            let pair = Data(base64Encoded: entry.authorizationToken).map({
                String(decoding: $0, as: UTF8.self)
            }),
            let colon = pair.firstIndex(of: ":")
        else { throw Failure(description: "the response of \(account.api.origin) contains no password") }
        let left = (entry.expiresAt ?? 0) - serverTime.timeIntervalSince1970
        return Token(
            login: .password(user: String(pair[..<colon]), password: String(pair[colon...].dropFirst())),
            lifetime: .seconds(left > 0 ? min(left, Self.longestLifetime) : Self.longestLifetime))
    }

    /// The server's message is left out, because it can repeat the request with its session token.
    private func explain(_ refusal: UpstreamErrorResponse) -> String {
        let type = (try? JSONDecoder().decode([String: String].self, from: Data(refusal.body)))?["__type"]
        let code =
            type?.split(separator: "#").last.map { TerminalText.line(String($0.prefix(100))) }
            ?? "status \(refusal.status)"
        let cause =
            switch code {
            case "UnrecognizedClientException": ": the access key ID or the session token is invalid"
            case "InvalidSignatureException": ": the secret key or the region (\(account.region)) is wrong"
            case "ExpiredTokenException": ": the session token has expired"
            case "AccessDeniedException": ": the credentials do not allow ecr:GetAuthorizationToken"
            default: ""
            }
        return "\(account.api.origin) answered \(code)\(cause)"
    }
}

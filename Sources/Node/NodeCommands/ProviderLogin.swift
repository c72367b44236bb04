import HTTPFront
import Identity
import Support

/// Gets a person's tokens from a provider.
struct ProviderLogin {
    /// Receives the browser after the login.
    private struct Callback: Responder {
        let query = Watched(String?.none)

        func respond(to request: Request) -> Answer {
            guard request.target == "/callback", let text = request.query else {
                return .now(.text(.notFound, "not found"))
            }
            query.update { $0 = text }
            return .now(.text(.ok, "You can close this page and return to the terminal."))
        }
    }

    private struct DeviceFlowRefusal: Error {
        let reason: String
    }

    let offer: LoginOffer
    let provider: ProviderClient
    let discovery: ProviderClient.Discovery
    let clientSecret: String?

    /// Providers announce the device flow even to clients that may not use it, so the browser is the fallback.
    func run(prefersBrowser: Bool, port: Int) async throws -> ProviderTokens {
        if !prefersBrowser, discovery.deviceAuthorizationEndpoint != nil {
            do { return try await byDevice() } catch let refusal as DeviceFlowRefusal {
                Terminal.printError("note: the provider refused the device flow (\(refusal.reason))")
            }
        }
        return try await byBrowser(port: port)
    }

    /// Dex and Google read the client of a device flow from the form.
    private func post(_ fields: [String: String], to endpoint: String?) async throws -> ProviderClient.Reply {
        try await provider.post(
            fields, to: endpoint, as: offer.client, secret: clientSecret, prefersBasic: false)
    }

    /// RFC 8628, with PKCE, which Keycloak can require here too.
    private func byDevice() async throws -> ProviderTokens {
        let verifier = CodeFlow.newVerifier()
        let start = try await post(
            CodeFlow.request(scopes: offer.scopes, verifier: verifier),
            to: discovery.deviceAuthorizationEndpoint)
        guard let code = start.deviceCode, let page = start.verificationUri ?? start.verificationUrl,
            let userCode = start.userCode
        else { throw DeviceFlowRefusal(reason: start.failure) }
        Terminal.printError(
            "open \(TerminalText.line(page)) and enter the code \(TerminalText.line(userCode))")
        var interval = min(max(start.interval ?? 5, 1), 60)
        let deadline = ContinuousClock.now + .seconds(min(start.expiresIn ?? 900, 3600))
        while .now < deadline {
            try await Task.sleep(for: .seconds(interval))
            let reply = try await post(
                [
                    "grant_type": "urn:ietf:params:oauth:grant-type:device_code", "device_code": code,
                    "code_verifier": verifier,
                ],
                to: discovery.tokenEndpoint)
            switch reply.error {
            case "slow_down": interval += 5
            case "authorization_pending": continue
            case "invalid_client", "unauthorized_client", "unsupported_grant_type", "invalid_request",
                "invalid_grant":
                throw DeviceFlowRefusal(reason: reply.failure)
            case nil where reply.idToken == nil: throw DeviceFlowRefusal(reason: "it returned no ID token")
            default: return try reply.tokens
            }
        }
        throw CommandFailure(.noPermission, "the code has expired; run the command again")
    }

    /// RFC 8252.
    private func byBrowser(port: Int) async throws -> ProviderTokens {
        let callback = Callback()
        var settings = HTTPServer.Configuration(listen: [HTTPServer.Listen(host: "127.0.0.1", port: port)])
        (settings.eventLoops, settings.diskThreads) = (1, 1)
        let server = try await HTTPServer.start(settings, responder: callback, metrics: HTTPServerMetrics())
        let flow = CodeFlow(
            client: offer.client,
            redirect: "http://127.0.0.1:\(server.addresses.first?.port ?? port)/callback")
        let page = Result { try flow.start(at: discovery, scopes: offer.scopes) }
        if let page = try? page.get() {
            Terminal.printError("open this page in a browser on this machine:\n\(page)")
            if port == 0 {
                Terminal.printError(
                    "if the provider rejects the redirect URI, add --port with the port that is registered there"
                )
            }
        }
        let query = try? await callback.query.wait(
            within: .seconds((try? page.get()) == nil ? 0 : 600), until: flow.isReply)
        await server.shutdown(grace: .seconds(1))
        _ = try page.get()
        guard let reply = query ?? nil, flow.isReply(reply) else {
            throw CommandFailure(
                .noPermission, "the browser has not returned within 10 minutes; run the command again")
        }
        return try await flow.finish(reply, at: discovery, by: provider, clientSecret: clientSecret)
    }
}

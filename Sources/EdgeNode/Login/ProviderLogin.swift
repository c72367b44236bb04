import Foundation
import HTTPFront
import Identity
import Support

/// Gets a person's ID token from a provider.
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

    let offer: LoginOffer
    let provider: ProviderClient
    let discovery: ProviderClient.Discovery
    let clientSecret: String?

    /// RFC 8628.
    func byDevice() async throws -> String {
        let start = try await provider.post(
            ["scope": offer.scopes.joined(separator: " ")], to: discovery.deviceAuthorizationEndpoint,
            as: offer.client, secret: clientSecret)
        guard let code = start.deviceCode, let page = start.verificationUri, let userCode = start.userCode
        else { return try start.token }
        Terminal.printError(
            "open \(TerminalText.line(page)) and enter the code \(TerminalText.line(userCode))")
        var interval = min(max(start.interval ?? 5, 1), 60)
        let deadline = ContinuousClock.now + .seconds(min(start.expiresIn ?? 900, 3600))
        while .now < deadline {
            try await Task.sleep(for: .seconds(interval))
            let reply = try await provider.post(
                ["grant_type": "urn:ietf:params:oauth:grant-type:device_code", "device_code": code],
                to: discovery.tokenEndpoint, as: offer.client, secret: clientSecret)
            if reply.error == "slow_down" {
                interval += 5
            } else if reply.error != "authorization_pending" {
                return try reply.token
            }
        }
        throw CommandFailure(.noPermission, "the code has expired; run the command again")
    }

    /// RFC 8252.
    func byBrowser(port: Int) async throws -> String {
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
        }
        let query = try? await callback.query.wait(
            within: .seconds((try? page.get()) == nil ? 0 : 600), until: flow.isReply)
        await server.shutdown(grace: .seconds(1))
        _ = try page.get()
        return try await flow.finish(query ?? nil, at: discovery, by: provider, clientSecret: clientSecret)
    }
}

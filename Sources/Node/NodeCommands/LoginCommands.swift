import ArgumentParser
import FeatureSettings
import FoundationEssentials
import Glibc
import Identity
import Logging
import NIOPosix
import NodeConfig
import NodeRuntime
import Routing
import Support
import Upstream

struct LoginCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "login", abstract: "Log in to a node with single sign-on or a token.",
        discussion: """
            A single sign-on lasts 30 days by default, also while the provider is unreachable. Commands with --url use it, and \
            so do docker and go through `edgenode credentials`. On a machine without a node, the commands rollout, \
            fleet, site and publish need no --url.

            EXAMPLES
              echo "$TOKEN" | edgenode login https://office.corp.example:4890 --token-stdin
              edgenode login https://office.corp.example:4890 --also shop.corp.example:4890
            """)

    @Argument(help: "The node's https URL.") var url: String
    @Option(
        help: ArgumentHelp(
            "Another node at which to use this login. May be repeated.", valueName: "host:port")) var also:
        [String] = []
    @Option(help: ArgumentHelp("The provider, if the node offers several.", valueName: "name")) var provider:
        String?
    @Flag(help: "Log in with a browser on this machine, even if the provider has the device flow.")
    var browser = false
    @Option(help: "The local port to which the browser returns; by default any.") var port = 0
    @Option(help: ArgumentHelp("The client secret, for providers that require one.", valueName: "file"))
    var clientSecretFile: String?
    @Flag(help: "Read a token of the node from standard input, instead of using single sign-on.")
    var tokenStdin = false

    func run() async throws {
        let (origin, others) = (try Self.origin(url), try also.map(Self.origin))
        let node = try NodeClient(url: "\(origin)")
        if tokenStdin { return try await saveToken(checkedBy: node, for: [origin] + others) }
        let reply = try await node.get(IdentityResponder.path)
        let offers = (try? JSONDecoder().decode([LoginOffer].self, from: Data(reply.body))) ?? []
        guard let offer = offers.first(where: { $0.name == provider ?? $0.name }) else {
            throw CommandFailure(
                .unavailable,
                "the node offers no such login; it needs an [[access.oidc]] table with a client_id. For a token, use --token-stdin"
            )
        }
        var settings = HTTPUpstreamClient.Configuration(redirects: RedirectPolicy(configured: []))
        settings.proxies = SystemProxies(ProcessInfo.processInfo.environment, exceptions: []).proxies
        let http = try HTTPUpstreamClient(
            settings, group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "login") { _ in SwiftLogNoOpLogHandler() })
        let result: Result<ProviderTokens, any Error>
        do {
            let client = ProviderClient(http)
            let login = ProviderLogin(
                offer: offer, provider: client,
                discovery: try await client.discover(offer.issuer, at: offer.discovery),
                clientSecret: try clientSecretFile.flatMap { try TextFile.firstLine(of: $0) })
            result = .success(try await login.run(prefersBrowser: browser, port: port))
        } catch { result = .failure(error as? CommandFailure ?? CommandFailure(.unavailable, "\(error)")) }
        try? await http.shutdown()
        let tokens = try result.get()
        let answer = try await node.authorized(by: tokens.id).sendLoginRequest(
            .post,
            body: tokens.access.map { Data(ProviderClient.form(["access_token": $0]).utf8) })
        let grant = try JSONDecoder().decode(LoginGrant.self, from: answer)
        var logins = try SavedLogins()
        for host in [origin] + others { logins.grants[host.authority] = grant }
        try logins.save()
        if let warning = grant.warning { Terminal.printError("warning: \(TerminalText.line(warning))") }
        if let groups = grant.groups {
            let shown = groups.prefix(10).map { TerminalText.line($0) }.joined(separator: ", ")
            let rest = groups.count > 10 ? ", and \(groups.count - 10) more" : ""
            Terminal.printError("groups: \(groups.isEmpty ? "none" : shown)\(rest)")
        } else {
            Terminal.printError("groups: none reported")
        }
        Terminal.show("logged in as \(TerminalText.line(grant.user)) until \(isoTime(grant.expires))")
    }

    private func saveToken(checkedBy node: NodeClient, for hosts: [UpstreamOrigin]) async throws {
        let line = isatty(STDIN_FILENO) == 1 ? try HiddenInput.ask("Token: ") : readLine() ?? ""
        let token = TextDecoding.word(line)
        guard !token.isEmpty, token.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw CommandFailure(.badData, "standard input must contain one token, such as edgenode_...")
        }
        // Unlike most routes, this one does not treat wrong credentials as none.
        let answer = try await node.authorized(by: token).get(NameTable.path)
        guard answer.status == 200 else {
            throw CommandFailure(
                [401, 403].contains(answer.status) ? .noPermission : .unavailable,
                "login failed: \(answer.text.prefix(300))")
        }
        var logins = try SavedLogins()
        for host in hosts { logins.grants[host.authority] = LoginGrant(existing: token) }
        try logins.save()
        Terminal.show("logged in to \(hosts[0])")
    }

    static func origin(_ text: String) throws -> UpstreamOrigin {
        do { return try Provider.secureURL(text.contains("://") ? text : "https://" + text).origin } catch {
            throw CommandFailure(.usage, "\(error)")
        }
    }
}

struct LogoutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logout", abstract: "Revoke your login, or all logins of a user.",
        discussion:
            "Use the node at which the login was made. Nodes that accept its logins learn of it within seconds, or when they are reachable again."
    )

    @Option(
        help: ArgumentHelp(
            "Revoke the logins of the user with this name or e-mail address; needs the role admin.",
            valueName: "provider/name"))
    var user: String?
    @OptionGroup var location: NodeAddressOptions

    func run() async throws {
        if let user {
            let answer = try await location.client().sendLoginRequest(
                .delete, query: ProviderClient.form(["user": user]))
            let text = String(decoding: answer, as: UTF8.self).trimmed(of: \.isNewline)
            guard text == "revoked" else { return Terminal.show(TerminalText.line(text)) }
            Terminal.printError(
                "warning: this node's version does not check the name; it must be exactly as in the audit log"
            )
            return Terminal.show("revoked the logins of \(user)")
        }
        var logins = try SavedLogins()
        guard let origin = try location.url.map(LoginCommand.origin),
            let grant = logins.current[origin.authority]
        else {
            let hosts = logins.current.keys.sorted().joined(separator: ", ")
            throw CommandFailure(
                .usage, hosts.isEmpty ? "you are not logged in" : "specify --url with one of: \(hosts)")
        }
        do {
            if grant.isRevocable {
                _ = try await NodeClient(url: "\(origin)").authorized(by: grant.token).sendLoginRequest(
                    .delete)
            }
        } catch let failure as CommandFailure
            where failure.status == .noPermission
        { Terminal.printError("note: the node had nothing to revoke: \(failure)") }
        logins.grants = logins.grants.filter { $0.value.token != grant.token }
        try logins.save()
        Terminal.show(grant.isRevocable ? "logged out" : "logged out; the token itself stays valid")
    }
}

struct CredentialsCommand: ParsableCommand {
    /// The name under which docker and podman run this command.
    static let helperName = "docker-credential-edgenode"

    static let configuration = CommandConfiguration(
        commandName: "credentials",
        abstract: "Act as a credential helper that gives your logins to docker and go.",
        discussion: """
            EXAMPLES
              go env -w GOAUTH='edgenode credentials go;netrc'
              "credHelpers": {"office.corp.example:4890": "edgenode"}      in ~/.docker/config.json
            """)

    @Argument(help: "`go` for GOAUTH, or `get` or `list` for docker.") var action: String
    @Argument(help: .hidden) var url: String?

    func run() throws {
        let logins = try SavedLogins().current
        switch action {
        case "go":
            // go runs the command again after every 4xx, with the response on standard input.
            if url != nil { while readLine() != nil {} }
            for (host, grant) in logins.sorted(by: { $0.key < $1.key }) {
                Terminal.show("https://\(host)\n\nAuthorization: Bearer \(grant.token)\n")
            }
        case "get":
            let server = readLine() ?? ""
            guard
                let grant = logins[
                    (try? UpstreamURL(parsing: server.contains("://") ? server : "https://" + server))?.origin
                        .authority ?? ""]
            else {
                // Clients compare this text, and then continue without a login.
                Terminal.show("credentials not found in native keychain")
                throw ExitCode(1)
            }
            try Terminal.show(snakeCaseJSON: [
                "ServerURL": server, "Username": "edgenode", "Secret": grant.token,
            ])
        case "list": try Terminal.show(snakeCaseJSON: logins.mapValues { _ in "edgenode" })
        default: throw CommandFailure(.usage, "use edgenode login and edgenode logout to change logins")
        }
    }
}

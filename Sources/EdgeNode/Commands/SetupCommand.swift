import Access
import ArgumentParser
import Certificates
import FoundationEssentials
import Glibc
import NodeConfig
import Support

struct SetupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "setup", abstract: "Set up a registry with TLS and a login.",
        discussion: """
            Writes conf.d/setup.toml beside the configuration file: the node listens on all addresses and hosts a \
            registry, to which one token may push. Then runs `edgenode tls init`. The token is shown only once.

            EXAMPLE
              sudo edgenode setup --name edge.corp.example
            """)

    @Option(help: "The name of the registry, which is the first part of its images' names.") var registry =
        "site"
    @Option(help: "The name of the token.") var user = "ci"
    @Option(help: ArgumentHelp("A DNS name of this machine. May be repeated.", valueName: "host")) var name:
        [String] = []
    @Option(
        help: ArgumentHelp(
            "Where to listen. The default is node.listen if it is set, else 0.0.0.0:4890.",
            valueName: "address"))
    var listen: String?
    @OptionGroup var names: AuthorityOptions
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let (before, file) = try options.load()
        let main = file ?? ConfigurationFile.userFile() ?? ConfigurationFile.systemWide
        guard let folder = ConfigurationFile.dropInDirectory(of: main) else {
            throw CommandFailure(
                .usage, "conf.d is read only beside a file named cluster.toml; rename \(main)")
        }
        let (path, secret) = (folder + "/setup.toml", AccessToken.newSecret())
        guard access(path, F_OK) != 0 else {
            throw CommandFailure(
                .cannotCreate,
                "\(path) exists; edit it, or remove it to get a new token. See also edgenode tls show")
        }
        if before.tls == nil { try AuthorityOptions.checkIssuer(before) }
        let hasListen = try ConfigurationFile.load(file).parsed.isSet(["node", "listen"])
        let text = settings(
            before, listen: listen ?? (hasListen ? nil : "0.0.0.0:4890"),
            token: AccessToken(secret: secret, name: user, role: .viewer))
        do {
            umask(0o022)
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
            if file == nil { try "".write(toFile: main, atomically: false, encoding: .utf8) }
            try text.write(toFile: path, atomically: false, encoding: .utf8)
        } catch {
            throw CommandFailure(.noPermission, "cannot write \(path); run this with sudo")
        }
        do { _ = try options.load() } catch {
            unlink(path)
            throw CommandFailure(
                .usage, "nothing was changed, because the settings would be invalid:\n\(error)")
        }
        Terminal.show("wrote \(path)\ntoken        \(secret)")
        let after = try options.load().configuration
        if after.tls == nil, after.tlsDirectory.hasCertificate, !after.tlsDirectory.isIssuer {
            try after.describeTLS().forEach(Terminal.show)
        } else if after.tls == nil {
            try await names.createAuthority(options)
        }
        let host = after.secureOrigin?.authority ?? "HOST:4890"
        Terminal.show("On a client that pushes, log in with the token as the password:")
        Terminal.show("  docker login -u \(user) \(host)\n  docker push \(host)/\(registry)/app:1")
        Terminal.show("Now start the node, or restart it if it is running:")
        Terminal.show(
            main == ConfigurationFile.systemWide ? "  sudo systemctl enable --now edgenode" : "  edgenode run"
        )
    }

    private func settings(_ current: NodeConfiguration, listen: String?, token: AccessToken) -> String {
        let quoted = StringLiteral.quoted
        var tables = ["# Written by `edgenode setup`. You can edit this file."]
        if let listen { tables.append("[node]\nlisten = [\(quoted(listen))]") }
        let all = name + current.https.names.map(\.description).filter { !name.contains($0) }
        if !name.isEmpty { tables.append("[tls]\nnames = [\(all.map(quoted).joined(separator: ", "))]") }
        tables.append(
            """
            [[registry.hosted]]
            name = \(quoted(registry))
            push = [\(quoted("token:" + user))]
            #pull = ["anyone"]

            [[access.token]]
            name = \(quoted(user))
            sha256 = "\("\(token.digest)".suffix(64))"

            """)
        return tables.joined(separator: "\n\n")
    }
}

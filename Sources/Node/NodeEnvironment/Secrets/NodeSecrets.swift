import Access
import Glibc
import Identity
import NodeConfig
import OCI
import OCIClient
import ObjectStorage
import Routing
import Sigstore
import Support
import Upstream

/// The secrets that the configuration keeps in separate files, such as the credentials for upstreams and the
/// outbound proxy.
package struct NodeSecrets: Sendable {
    package var credentials: UpstreamCredentials
    package var proxies: [OutboundProxy] = []
    /// For `HeadOfficeRoute`: the proxies to the head office, and no credentials but those for the parents.
    var parentProxies: [OutboundProxy] = []
    var parentCredentials = UpstreamCredentials()
    /// The node's credentials for each registry.
    package var registries: [RegistryHost: RegistryCredential] = [:]
    /// The configuration's access rules with the users and tokens of the credentials file.
    package var access = AccessSettings()
    /// The configuration's policy with the tokens of its webhooks.
    package var policy: [PolicyRule] = []
    /// For each rule of the policy, whose signatures it requires.
    package var signers: [Signers?] = []
    /// The secrets of the added sections, by `SectionSecret.name`.
    package var added: [String: any Sendable] = [:]

    /// Reads every file that the configuration refers to.
    /// - Throws: `CommandFailure` naming the key, the file and the remedy.
    package static func read(for configuration: NodeConfiguration) throws(CommandFailure) -> NodeSecrets {
        var secrets = NodeSecrets(credentials: try credentials(for: configuration))
        secrets.registries = try registries(configuration.registry, aws: configuration.aws)
        secrets.access = try access(for: configuration)
        for upstream in configuration.registryUpstreams(secrets.registries) where upstream.hasCredentials {
            for index in secrets.access.lists.indices {
                secrets.access.lists[index].withholdLogin(at: upstream.host)
            }
        }
        secrets.policy = try policy(for: configuration)
        for entry in configuration.policy {
            secrets.signers.append(try entry.requirements?.readSigners())
        }
        for secret in configuration.provided.secrets { secrets.added[secret.name] = try value(of: secret) }
        secrets.proxies = try proxies(configuration.upstream.forOwnSources)
        if configuration.upstream.separatesHeadOffice {
            secrets.parentProxies = try proxies(configuration.upstream)
            secrets.parentCredentials = try parentCredentials(for: configuration)
        }
        return secrets
    }

    /// Returns all errors that `read` would report one at a time, by checking each file separately.
    package static func mistakes(in configuration: NodeConfiguration) -> [CommandFailure] {
        var found: [CommandFailure] = []
        func look(_ body: () throws(CommandFailure) -> Void) {
            do throws(CommandFailure) { try body() } catch {
                // Several registries may refer to the same missing file.
                if !found.contains(error) { found.append(error) }
            }
        }
        var rest = configuration
        rest.go.hosts = []
        look { () throws(CommandFailure) in _ = try credentials(for: rest) }
        rest.upstream = UpstreamSettings()
        for host in configuration.go.hosts {
            rest.go.hosts = [host]
            look { () throws(CommandFailure) in _ = try credentials(for: rest) }
        }
        for entry in configuration.registry.entries {
            rest.registry.entries = [entry]
            look { () throws(CommandFailure) in _ = try registries(rest.registry, aws: rest.aws) }
        }
        var unknownNames: [String] = []
        look { () throws(CommandFailure) in unknownNames = try access(for: configuration).unknownNames }
        found += unknownNames.map { CommandFailure(.configuration, $0) }
        look { () throws(CommandFailure) in _ = try policy(for: configuration) }
        for entry in configuration.policy {
            look { () throws(CommandFailure) in _ = try entry.requirements?.readSigners() }
        }
        for provider in configuration.access.identity.providers { look(provider.checkFiles) }
        look { () throws(CommandFailure) in _ = try proxies(configuration.upstream) }
        look { () throws(CommandFailure) in try check(configuration.aws) }
        for secret in configuration.provided.secrets {
            look { () throws(CommandFailure) in _ = try value(of: secret) }
        }
        return found
    }

    private static func value(of secret: SectionSecret) throws(CommandFailure) -> any Sendable {
        let text = try token(in: secret.file, key: secret.key)
        do throws(InvalidSetting) { return try secret.parse(text) } catch {
            throw CommandFailure(.configuration, "\(secret.key): \(secret.file): \(error.message)")
        }
    }

    /// Checks the secret key's file, which is read again when it is needed.
    package static func check(_ settings: AWSSettings) throws(CommandFailure) {
        if let file = settings.secretKeyFile { _ = try token(in: file, key: "aws.secret_key_file") }
    }

    /// Returns the outbound proxies between the node and its upstreams.
    package static func proxies(_ settings: UpstreamSettings) throws(CommandFailure) -> [OutboundProxy] {
        var proxies = try configuredProxies(settings)
        for index in proxies.indices { proxies[index].directOrigins = settings.directMirrors }
        return proxies
    }

    private static func configuredProxies(_ settings: UpstreamSettings) throws(CommandFailure)
        -> [OutboundProxy]
    {
        guard let url = settings.proxy else { return settings.systemProxies }
        var credential: UpstreamCredential?
        if let user = settings.proxyUser, let file = settings.proxyPasswordFile {
            let password = try password(in: file, key: "upstream.proxy_password_file")
            credential = .basic(user: user, password: password)
        }
        do {
            return [
                try OutboundProxy(
                    url: url, credential: credential, exceptions: ProxyExceptions(settings.noProxy))
            ]
        } catch {
            throw CommandFailure(.configuration, "upstream.proxy: \(error)")
        }
    }

    private static func parentLogin(
        _ configuration: NodeConfiguration
    ) throws(CommandFailure) -> UpstreamCredential? {
        let settings = configuration.upstream
        if let user = settings.parentUser, let file = settings.parentPasswordFile {
            return .basic(user: user, password: try password(in: file, key: "upstream.parent_password_file"))
        }
        guard let file = settings.parentTokenFile else { return nil }
        // The site's token file may be damaged on a disk that cannot be written.
        for case .enrollment(_, let login) in configuration.mode.parents { return .bearer(token: login) }
        return .bearer(token: try token(in: file, key: "upstream.parent_token_file"))
    }

    package static func parentCredentials(for configuration: NodeConfiguration) throws(CommandFailure)
        -> UpstreamCredentials
    {
        let login = try parentLogin(configuration)
        // An enrolled node lacks a login only if its operator has chosen the parents.
        let others = login == nil ? try credentials(for: configuration) : UpstreamCredentials()
        var result = UpstreamCredentials()
        for parent in configuration.upstream.parents {
            result.byPlace[parent] = login ?? others.credential(for: parent)
        }
        return result
    }

    /// Returns the credentials for module proxies and checksum databases.
    package static func credentials(for configuration: NodeConfiguration) throws(CommandFailure)
        -> UpstreamCredentials
    {
        var credentials = UpstreamCredentials()
        var locations: [UpstreamOrigin: Int] = [:]
        for host in configuration.go.hosts {
            let credential: UpstreamCredential
            if let user = host.user, let file = host.passwordFile {
                let password = try password(in: file, key: "go.upstream.password_file")
                credential = .basic(user: user, password: password)
            } else if let file = host.tokenFile {
                credential = .bearer(token: try token(in: file, key: "go.upstream.token_file"))
            } else {
                continue
            }
            credentials.byPlace[host.url] = credential
            locations[host.origin, default: 0] += 1
            // If several URLs of an origin have their own credentials, none of them applies to the rest of
            // the origin.
            credentials.byOrigin[host.origin] = locations[host.origin] == 1 ? credential : nil
        }
        if let credential = try parentLogin(configuration) {
            for parent in configuration.upstream.parents {
                credentials.byPlace[parent] = credentials.byPlace[parent] ?? credential
            }
        }
        guard let file = configuration.upstream.netrcFile else { return credentials }
        let text = try text(of: file, key: "upstream.netrc_file")
        do {
            credentials.netrc = try Netrc(parsing: text)
        } catch {
            throw CommandFailure(.configuration, "upstream.netrc_file: \(file): \(error)")
        }
        return credentials
    }

    /// Returns the registry credentials. A registry's own credential takes precedence over the Docker
    /// configuration.
    package static func registries(
        _ settings: RegistrySettings, aws: AWSSettings
    ) throws(CommandFailure) -> [RegistryHost: RegistryCredential] {
        let docker = try dockerConfig(settings)
        var credentials: [RegistryHost: RegistryCredential] = [:]
        for entry in settings.entries {
            let host = entry.upstream.host
            switch entry.secret {
            case .password(let user, let file):
                let password = try password(in: file, key: "registry.upstream.password_file")
                credentials[host] = .fixed(.basic(user: user, password: password))
            case .token(let file):
                let token = try token(in: file, key: "registry.upstream.token_file")
                credentials[host] = .fixed(.bearer(token: token))
            case .helper(let name):
                credentials[host] = .helper(name: name, server: DockerConfig.server(of: host))
            case .ecr(let region, let api):
                try check(aws)
                let api = if let api { api } else { try ecrEndpoint(in: aws.environment) }
                credentials[host] = .ecr(ECRAccount(region: region, api: api, aws: aws))
            case nil: credentials[host] = entry.isDistributed ? nil : docker?.credential(for: host)
            }
            if let file = entry.upstream.clientKeyFile {
                _ = try self.file(file, key: "registry.upstream.client_key_file")
            }
        }
        return credentials
    }

    private static func ecrEndpoint(in environment: [String: String]) throws(CommandFailure) -> UpstreamURL? {
        let variable = "AWS_ENDPOINT_URL_ECR"
        guard let text = environment[variable], !text.isEmpty else { return nil }
        do { return try UpstreamURL(parsing: text) } catch {
            throw CommandFailure(.configuration, "\(variable): \(error)")
        }
    }

    private static func dockerConfig(_ settings: RegistrySettings) throws(CommandFailure) -> DockerConfig? {
        guard let file = settings.dockerConfig else { return nil }
        let text = try text(of: file, key: "registry.docker_config")
        do throws(DockerConfigError) { return try DockerConfig(parsing: text) } catch {
            throw CommandFailure(.configuration, "registry.docker_config: \(file): \(error)")
        }
    }

    /// Returns the first non-blank line of a file. Whitespace is kept, because it may be part of the
    /// password.
    package static func password(in path: String, key: String) throws(CommandFailure) -> String {
        let text = try text(of: path, key: key)
        guard let password = TextDecoding.firstLine(of: text) else {
            throw CommandFailure(.configuration, "\(key): \(path) is empty; write the secret there")
        }
        // The whole key file of a Google service account is the password of the user `_json_key`.
        if TextDecoding.trimmed(password) == "{" { return TextDecoding.trimmed(text) }
        if TextDecoding.trimmed(password) != password {
            let warning =
                TerminalText.lines(
                    "edgenode: warning: \(key): the password in \(path) begins or ends with whitespace, which is sent as part of it"
                ) + "\n"
            _ = write(STDERR_FILENO, warning, warning.utf8.count)
        }
        return password
    }

    /// Like `password`, but strips surrounding whitespace and quotes, which no token contains (RFC 6750,
    /// section 2.1).
    package static func token(in path: String, key: String) throws(CommandFailure) -> String {
        let token = TextDecoding.word(TextDecoding.firstLine(of: try text(of: path, key: key)) ?? "")
        guard !token.isEmpty else {
            throw CommandFailure(.configuration, "\(key): \(path) is empty; write the token there")
        }
        guard token.utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
            throw CommandFailure(
                .configuration,
                "\(key): the first line of \(path) is not a valid token: write only the token, without a prefix"
            )
        }
        return token
    }

    /// Returns all of `cluster.join_token_file`, in which the token may be wrapped or quoted.
    package static func joinToken(in path: String) throws(CommandFailure) -> String {
        let key = "cluster.join_token_file"
        let text = try text(of: path, key: key)
        guard !TextDecoding.word(text).isEmpty else {
            throw CommandFailure(.configuration, "\(key): \(path) is empty; write the token there")
        }
        return text
    }

    package static func text(of path: String, key: String) throws(CommandFailure) -> String {
        let file = try file(path, key: key)
        do throws(TextFileError) { return try file.text } catch {
            throw CommandFailure(.configuration, "\(key): \(error)")
        }
    }

    /// - Throws: `CommandFailure` if the file is unreadable or is accessible to all users.
    private static func file(_ path: String, key: String) throws(CommandFailure) -> TextFile {
        let file: TextFile
        do throws(TextFileError) { file = try TextFile(path) } catch {
            guard case .unreadable(_, let code) = error else {
                throw CommandFailure(.configuration, "\(key): \(error)")
            }
            throw CommandFailure(.noInput, "\(key): \(unreadable(path, code))")
        }
        guard !FilePermissions.isExposed(file.mode) else {
            throw CommandFailure(
                .noPermission,
                "\(key): \(path) is accessible to all users; run: chmod o-rwx \(path) (for the volume of a Kubernetes "
                    + "Secret, set defaultMode: 0440)")
        }
        return file
    }

    /// Describes why a secret file is unreadable and how to grant access to the packaged service's user,
    /// edgenode.
    package static func unreadable(_ path: String, _ error: Int32) -> String {
        let reason = "\(path) is not readable by this user: \(String(cString: strerror(error)))"
        guard error == EACCES else { return reason }
        return reason
            + "; to grant access to the node's group, run: chgrp edgenode \(path) && chmod 640 \(path)"
    }
}

import Routing
import Upstream

/// An upstream registry and the source of the node's credential for it.
package struct RegistryEntry: Sendable, Equatable {
    /// Has no credential yet; credentials are read at startup and on reload.
    package var upstream: RegistryUpstream
    package var secret: RegistrySecret?
    /// Whether the node bypasses its parents for this registry, because it has its own URL, credentials or
    /// CA.
    package var hasOwnWay = false
    /// Whether the registry has a `[[registry.upstream]]` table.
    var hasTable = false
    /// Whether that table comes from the head office, which must not choose where the node's credentials go.
    package private(set) var isDistributed = false

    package init(_ upstream: RegistryUpstream, secret: RegistrySecret? = nil) {
        self.upstream = upstream
        self.secret = secret
    }
}

/// The source of a registry credential.
package enum RegistrySecret: Sendable, Equatable {
    case password(user: String, file: String)
    case token(file: String)
    /// The program `docker-credential-<name>`.
    case helper(name: String)
    /// Amazon ECR, with the node's AWS credentials. `api` overrides the region's endpoint.
    case ecr(region: String, api: UpstreamURL?)
}

extension RegistryEntry {
    /// Reads one `[[registry.upstream]]` table.
    /// - Parameter freshFor: The value of `registry.fresh_for`.
    static func read(_ section: SectionReader, freshFor: Duration?) -> RegistryEntry? {
        let name = section.read("name", .registryHost, or: nil)
        // A built-in registry supplies the defaults, even if `registry.public` is false.
        let shipped = PublicRegistries.all.first { $0.upstream.host == name }?.upstream
        var upstream =
            shipped ?? name.map { RegistryUpstream(host: $0, endpoints: [$0.standardURL]) } ?? .unknown
        upstream.endpoints = section.read("url", .registryURLs, or: upstream.endpoints)
        upstream.aliases = section.read("aliases", .registryHosts, or: upstream.aliases)
            .reduce(into: []) { if $1 != upstream.host, !$0.contains($1) { $0.append($1) } }
        upstream.rewrites = section.read("rewrites", .rewrites, or: upstream.rewrites)
        upstream.addsLibrary = section.read("library", .flag, or: upstream.addsLibrary)
        upstream.tokenHosts = section.read("token_hosts", .hostNames, or: upstream.tokenHosts)
        let secret = readSecret(section, of: upstream)
        if section.isDistributed("url") { upstream.passesCredentials = false }
        upstream.passesCredentials = section.read(
            "pass_credentials", .flag, or: upstream.passesCredentials)
        let pushers = section.read("push", .accessList, or: [])
        upstream.push = pushers.isEmpty && !section.has("push") ? upstream.push : pushers
        if section.has("push") { section.requireHosting(for: "push") }
        upstream.freshFor = section.read(
            "fresh_for", SettingKind.duration(.zero...Duration.decade).map(Optional.some), or: freshFor)
        upstream.freshness = readFreshness(section)
        upstream.caFiles = section.read("ca_files", .paths, or: [])
        upstream.clientCertificateFile = section.read("client_certificate_file", .path, or: nil)
        upstream.clientKeyFile = section.read("client_key_file", .path, or: nil)
        section.finish()

        if (upstream.clientCertificateFile == nil) != (upstream.clientKeyFile == nil) {
            section.refuse(
                upstream.clientCertificateFile == nil ? "client_key_file" : "client_certificate_file",
                "client_certificate_file and client_key_file must be set together")
        }
        guard name != nil else {
            if !section.has("name") {
                section.refuse(
                    "name",
                    "is missing; use the registry host as it appears in image names, such as \"quay.io\"")
            }
            return nil
        }
        var entry = RegistryEntry(upstream, secret: secret)
        entry.hasTable = true
        entry.isDistributed = section.isDistributed("name")
        entry.hasOwnWay =
            section.has("url") || secret != nil || upstream.clientCertificateFile != nil
            || !upstream.caFiles.isEmpty
        return entry
    }

    private static func readSecret(_ section: SectionReader, of upstream: RegistryUpstream) -> RegistrySecret?
    {
        let user = section.read("user", .string, or: "").nilIfEmpty
        let passwordFile = section.read("password_file", .path, or: nil)
        let tokenFile = section.read("token_file", .path, or: nil)
        let helper = section.read("credential_helper", .helperName, or: nil)
        if (user == nil) != (passwordFile == nil) {
            section.refuse(
                user == nil ? "password_file" : "user", "user and password_file must be set together")
        }
        var secrets: [(key: String, secret: RegistrySecret)] = []
        if let user, let passwordFile {
            secrets.append(("password_file", .password(user: user, file: passwordFile)))
        }
        if let tokenFile { secrets.append(("token_file", .token(file: tokenFile))) }
        if let helper { secrets.append(("credential_helper", .helper(name: helper))) }
        if let ecr = readECR(section, of: upstream) { secrets.append(("ecr", ecr)) }
        for extra in secrets.dropFirst() {
            section.refuse(
                extra.key, "set only one of password_file (with user), token_file, credential_helper and ecr")
        }
        return secrets.first?.secret
    }

    private static func readECR(_ section: SectionReader, of upstream: RegistryUpstream) -> RegistrySecret? {
        let isEnabled = section.read("ecr", .flag, or: false)
        let region = section.read("ecr_region", .string, or: "").nilIfEmpty
        let api = section.read("ecr_url", .url, or: nil)
        guard isEnabled else {
            if region != nil || api != nil {
                section.refuse(region == nil ? "ecr_url" : "ecr_region", "needs ecr = true")
            }
            return nil
        }
        let hosts = [upstream.host.text] + upstream.endpoints.map(\.origin.host)
        guard let region = region ?? hosts.compactMap(ECRAccount.region(ofHost:)).first else {
            section.refuse("ecr", "the registry's host name contains no region; set ecr_region")
            return nil
        }
        if !region.allSatisfy({ $0.isASCII && ($0.isLowercase || $0.isNumber || $0 == "-") }) {
            section.refuse("ecr_region", "specify a region such as \"eu-west-1\"")
        }
        return .ecr(region: region, api: api)
    }

    /// Returns the most specific pattern first, because the first match applies.
    private static func readFreshness(_ section: SectionReader) -> [TagFreshness] {
        var freshness: [TagFreshness] = []
        for (pattern, node) in section.pairs("freshness", such: "{ \"library/*:latest\" = \"60s\" }") {
            do throws(InvalidSetting) {
                guard pattern.contains(":") else {
                    throw InvalidSetting("must have the form repository:tag, such as \"library/*:latest\"")
                }
                let span = try SettingKind.duration(.zero...Duration.decade).read(node.value)
                freshness.append(TagFreshness(pattern, span))
            } catch {
                section.report(node, "freshness", "\"\(pattern)\": \(error.message)")
            }
        }
        func weight(_ text: String) -> Int { text.utf8.count { $0 != UInt8(ascii: "*") } }
        return freshness.sorted {
            let (one, other) = ($0.pattern.text, $1.pattern.text)
            return (weight(one), other) > (weight(other), one)
        }
    }
}

extension RegistryUpstream {
    /// A placeholder for a registry with an invalid name, so that the rest of its table is still validated.
    fileprivate static var unknown: RegistryUpstream { RegistryUpstream(host: .dockerHub, endpoints: []) }
}

import FeatureSettings
import GoModule
import Routing
import Upstream

/// The `[go]` section: the Go module proxy.
package struct GoSettings: Sendable, Equatable {
    package var upstreams = UpstreamList([.init(Upstream(base: .goProxy))])
    package var hosts: [UpstreamHostSettings] = []
    /// Modules that are published to this node.
    package var hosted: [HostedModules] = []
    /// Modules that are fetched directly from Git repositories.
    package var git: [GitSource] = []
    /// The limit for the total size of the Git clones, in bytes.
    package var gitCapacity: Int64 = 10 << 30
    /// The patterns in `go.private`, plus those of private Git sources and of hosted modules.
    package var `private` = ModulePatterns()
    /// Those of the patterns in `private` that only `[[go.hosted]]` tables have.
    package private(set) var onlyHosted: [ModulePattern] = []
    package var access = AccessPatterns()
    package var freshFor = Duration.seconds(60)
    package var missFor = Duration.seconds(60)
    /// If nil, `upstream.first_byte_timeout` applies if it differs from its default, and otherwise five
    /// minutes.
    package var firstByteTimeout: Duration?
    package var fillLimit: Int64 = 64 << 20
    package var sumDBWait = Duration.seconds(2)

    package init() {}

}

/// One `[[go.upstream]]` table: the credentials and options of an upstream.
package struct UpstreamHostSettings: Sendable, Equatable {
    /// Credentials are sent only to this URL's origin. If several tables share the origin, each applies to
    /// the paths below its URL.
    package var url: UpstreamURL
    /// Whether private modules are requested from this upstream; nil means that the node infers it.
    package var takesPrivate: Bool?
    package var user: String?
    package var passwordFile: String?
    package var tokenFile: String?

    package var origin: UpstreamOrigin { url.origin }
}

extension GoSettings: RebuiltSection {
    package static let tableName = "go"

    init(_ section: SectionReader, parents: [UpstreamURL], sumdbs: [SumDBSettings]) {
        self.init()
        upstreams = section.read("upstreams", .upstreams, or: upstreams)
        self.private = section.read("private", .patterns, or: self.private)
        access = AccessPatterns(
            include: section.read("include", .patterns, or: access.include),
            exclude: section.read("exclude", .patterns, or: access.exclude))
        freshFor = section.read("fresh_for", .anyDuration, or: freshFor)
        missFor = section.read("miss_for", .anyDuration, or: missFor)
        let timeout = section.read(
            "first_byte_timeout", .duration(.milliseconds(100)...Duration.seconds(86_400)), or: .seconds(300))
        if section.has("first_byte_timeout") { firstByteTimeout = timeout }
        fillLimit = section.read("fill_limit", .size(), or: fillLimit)
        sumDBWait = section.read(
            "sumdb_wait", .duration(.zero...Duration.seconds(600)), or: sumDBWait)
        gitCapacity = section.read("git_capacity", .size(), or: gitCapacity)
        git = section.list("git").compactMap { Self.readGit($0) }
        hosted = section.list("hosted").compactMap { Self.readHostedModules($0) }
        let fromGit = git.filter(\.isPrivate).flatMap(\.modules.patterns)
        let reserved = hosted.flatMap(\.modules.patterns)
        let fromElsewhere = self.private.patterns + fromGit
        onlyHosted = reserved.filter { !fromElsewhere.contains($0) }
        let implied = fromGit + reserved
        self.private = ModulePatterns(
            self.private.patterns + implied.filter { !self.private.patterns.contains($0) })
        let tables = section.list("upstream")
        hosts = tables.compactMap { Self.readHost($0) }
        section.finish()
        if hosts.count == tables.count { checkHosts(tables, origins(parents: parents, sumdbs: sumdbs)) }
    }

    private static func readHostedModules(_ section: SectionReader) -> HostedModules? {
        section.requireHosting()
        let modules = section.read("modules", .patterns, or: ModulePatterns())
        let push = section.read("push", .accessList, or: [.users])
        let pull = section.read("pull", .accessList, or: [])
        let replicas = section.read("replicas", alias: "copies", .integer(1...64), or: 1)
        let requiresReplicas = section.read("require_replicas", .flag, or: false)
        section.finish()
        guard var hosted = HostedModules(modules, push: push, pull: pull, replicas: replicas) else {
            section.refuse("modules", "must be a list of glob patterns, such as \"corp.example/*\"")
            return nil
        }
        hosted.requiresReplicas = requiresReplicas
        return hosted
    }

    private static func readGit(_ section: SectionReader) -> GitSource? {
        let modules = section.read("modules", .patterns, or: ModulePatterns())
        let url = section.read("url", .string, or: "").nilIfEmpty
        let folder = section.read("folder", .string, or: "")
        let isPrivate = section.read("private", .flag, or: true)
        section.finish()
        do throws(GitSourceError) {
            return try GitSource(modules: modules, url: url, folder: folder, isPrivate: isPrivate)
        } catch {
            section.refuse(error.key, error.description)
            return nil
        }
    }

    private static func readHost(_ section: SectionReader) -> UpstreamHostSettings? {
        let url = section.read("url", .url, or: nil)
        let user = section.read("user", .string, or: "").nilIfEmpty
        let passwordFile = section.read("password_file", .path, or: nil)
        let tokenFile = section.read("token_file", .path, or: nil)
        let takesPrivate = section.read("private", .flag, or: false)
        section.finish()

        guard let url else {
            section.refuse(
                "url", "is missing or invalid; use a URL from go.upstreams or from a [[sumdb]]")
            return nil
        }
        if (user == nil) != (passwordFile == nil) {
            section.refuse(
                user == nil ? "password_file" : "user", "user and password_file must be set together")
        }
        if tokenFile != nil, passwordFile != nil {
            section.refuse("token_file", "set either a token or a user and password, not both")
        }
        return UpstreamHostSettings(
            url: url, takesPrivate: section.has("private") ? takesPrivate : nil, user: user,
            passwordFile: passwordFile, tokenFile: tokenFile)
    }

    /// Rejects tables for origins that the node never contacts, which are probably typos.
    private func checkHosts(_ sections: [SectionReader], _ origins: Set<UpstreamOrigin>) {
        for (section, host) in zip(sections, hosts) where !origins.contains(host.origin) {
            let known = origins.map(\.description).sorted().joined(separator: ", ")
            section.refuse(
                "url", "\"\(host.origin)\" is not an upstream of this node; expected one of: \(known)")
        }
    }

    /// Every origin that the node may contact for modules and checksums.
    func origins(parents: [UpstreamURL], sumdbs: [SumDBSettings]) -> Set<UpstreamOrigin> {
        Set(upstreams.upstreams.map(\.base.origin) + parents.map(\.origin) + sumdbs.map(\.url.origin))
    }
}

extension UpstreamURL {
    /// The public module proxy of the Go project.
    package static let goProxy = UpstreamOrigin(scheme: .https, host: "proxy.golang.org").url
}

extension SettingKind where Value == UpstreamList {
    static var upstreams: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> UpstreamList in
            do throws(UpstreamListError) {
                return try UpstreamList(parsing: text)
            } catch {
                throw InvalidSetting(error.description)
            }
        }
    }
}

extension SettingKind where Value == ModulePatterns {
    /// Module patterns: globs as in GOPRIVATE, or `re:` followed by a regular expression.
    static var patterns: SettingKind {
        SettingKind<[String]>.strings.map { (texts: [String]) throws(InvalidSetting) -> ModulePatterns in
            for text in texts {
                guard let complaint = PatternChecks.complaint(ofModules: text) else { continue }
                throw InvalidSetting("\"\(text)\" matches nothing: \(complaint)")
            }
            do throws(ModulePatternError) {
                return try ModulePatterns(texts)
            } catch {
                throw InvalidSetting("\(error); use a glob as in GOPRIVATE, or \"re:<expression>\"")
            }
        }
    }
}

import GoModule
import Support
import Upstream

/// An error in the configuration table of a git source.
public struct GitSourceError: Error, Equatable, CustomStringConvertible {
    /// The invalid key of the table: `modules`, `url` or `folder`.
    public let key: String
    public let description: String

    init(_ key: String, _ description: String) { (self.key, self.description) = (key, description) }
}

/// The configuration of modules that are fetched directly from git repositories (docs/go-modules.md).
public struct GitSource: Hashable, Sendable {
    /// Globs as in GOPRIVATE.
    public let modules: ModulePatterns
    /// The repository URL template. If nil, the host of the module path is queried (`?go-get=1`), as the go
    /// command does.
    public let url: String?
    /// The directory in each repository that contains its modules; empty for the root.
    public let folder: String
    /// Whether the modules are served only to clients that an access rule grants private content.
    public let isPrivate: Bool

    /// - Throws: `GitSourceError` if a setting is invalid.
    public init(
        modules: ModulePatterns, url: String? = nil, folder: String = "", isPrivate: Bool = true
    ) throws(GitSourceError) {
        guard !modules.isEmpty else {
            throw GitSourceError("modules", "must list at least one module pattern")
        }
        for pattern in modules.patterns {
            guard !pattern.text.hasPrefix("re:") else {
                throw GitSourceError(
                    "modules",
                    "\(pattern) is a regular expression, so the repository cannot be derived from a module path; use a glob"
                )
            }
            // Otherwise clients could choose which hosts the node connects to.
            let host = pattern.text.prefix { $0 != "/" }
            let known = host.split(whereSeparator: { "*?[]\\".contains($0) }).last ?? ""
            let isWild = host.contains { "*?[".contains($0) }
            if url == nil, isWild, known.split(separator: ".").count < 2 || !host.hasSuffix(known) {
                throw GitSourceError(
                    "modules",
                    "\(pattern) would let clients make this node clone from any host; specify a domain, or set url"
                )
            }
        }
        let parts = folder.split(separator: "/", omittingEmptySubsequences: false)
        guard
            folder.isEmpty
                || parts.allSatisfy({
                    PathElementRules.violation(in: Array($0.utf8)[...], kind: .modulePath) == nil
                })
        else {
            throw GitSourceError(
                "folder",
                "the directory \(QuotedText(folder)) must have the form \"part/part\", with no element that is only dots"
            )
        }
        (self.modules, self.url, self.folder, self.isPrivate) = (modules, url, folder, isPrivate)
        guard let url else { return }
        if let short = modules.patterns.first(where: { !$0.text.contains("/") }), url.contains("{path}") {
            throw GitSourceError(
                "modules",
                "\(short) has no path after the host, so {path} in url would be empty; use \(short)/* if the repositories are directly below it"
            )
        }
        let example: GitRemote
        do throws(GitRemoteError) { example = try Self.remote(url, root: "example.com/team/lib") } catch {
            throw GitSourceError("url", "\(error)")
        }
        guard !example.text.contains("{") else {
            throw GitSourceError(
                "url", "\(QuotedText(url)) may contain only the placeholders {path}, {repository} and {name}")
        }
    }

    /// The upstream that is reported as the origin of this source's files.
    public var upstream: Upstream {
        let remote = url.flatMap { try? Self.remote($0, root: "example.com/team/lib") }
        let first = modules.patterns.first.map { String($0.text.prefix { $0 != "/" }) }
        let host = remote?.host.isEmpty == false ? remote?.host : first
        return Upstream(base: UpstreamURL(origin: UpstreamOrigin(scheme: .git, host: host ?? "git")))
    }

    /// Replaces the placeholders of a URL template for the repository at the module path `root`.
    package static func remote(_ url: String, root: String) throws(GitRemoteError) -> GitRemote {
        let path = root.split(separator: "/").dropFirst().joined(separator: "/")
        let name = root.split(separator: "/").last.map(String.init) ?? root
        return try GitRemote(
            url.replacing("{path}", with: path).replacing("{repository}", with: root).replacing(
                "{name}", with: name))
    }
}

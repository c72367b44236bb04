import FeatureSettings
import GoModule
import Logging
import Support
import Synchronization
import Upstream

/// Finds the repository of a module from the configuration, or else as the go command does: by built-in rules
/// for some hosts, and by querying the others (golang.org/ref/mod, "Finding a repository for a module path").
final class GitDiscovery: Sendable {
    /// The hosts whose repository paths have the form `host/owner/name`.
    private static let known: Set = ["github.com", "bitbucket.org"]
    private static let rememberedFor = Duration.seconds(600)
    /// The maximum number of bytes read from a page.
    private static let pageLimit = 1 << 20

    private let http: any UpstreamTransport
    private let timeout: Duration
    private let locations = Mutex(ExpiringCache<ModulePath, GitRepositoryLocation>(limit: 4096))
    /// The last known location of each repository, used while its host is unreachable.
    private let roots = Mutex<[String: GitRepositoryLocation]>([:])
    private let record: String

    /// - Parameter record: the file in which discovered repositories are saved.
    init(http: any UpstreamTransport, timeout: Duration, record: String) {
        (self.http, self.timeout, self.record) = (http, timeout, record)
        let lines = (try? TextFile(record).text)?.split(separator: "\n") ?? []
        for line in lines {
            let words = line.split(separator: " ", omittingEmptySubsequences: false).map(String.init)
            guard words.count == 3, let remote = try? GitRemote(words[1]) else { continue }
            roots.withLock {
                $0[words[0]] = GitRepositoryLocation(root: words[0], remote: remote, folder: words[2])
            }
        }
    }

    func location(of module: ModulePath, in source: GitSource) async throws(GitFailure)
        -> GitRepositoryLocation
    {
        do throws(GitRemoteError) {
            if let location = try source.location(of: module) { return location }
        } catch {
            throw .notFound("\(error)")
        }
        if let location = try Self.byName(module) { return location }
        if let location = locations.withLock({ $0.value(for: module, now: .now) }) { return location }
        let location: GitRepositoryLocation
        do throws(GitFailure) {
            location = try await queryHost(module)
        } catch {
            guard case .unreachable = error, let last = remembered(module) else { throw error }
            return last
        }
        locations.withLock { $0.set(location, for: module, until: .now + Self.rememberedFor) }
        note(location)
        return location
    }

    /// Returns the location that follows from the module path alone, if any.
    private static func byName(_ module: ModulePath) throws(GitFailure) -> GitRepositoryLocation? {
        let parts = module.text.split(separator: "/")
        var count = parts.firstIndex { $0.hasSuffix(".git") && $0.utf8.count > 4 }.map { $0 + 1 }
        if count == 1 { count = nil }
        if known.contains(String(parts[0])) {
            guard parts.count >= 3 else { throw .notFound("\(module) does not name a repository") }
            count = 3
        }
        guard let count else { return nil }
        let root = parts.prefix(count).joined(separator: "/")
        do throws(GitRemoteError) {
            return GitRepositoryLocation(root: root, remote: try GitRemote("https://\(root)"))
        } catch {
            throw .notFound("\(error)")
        }
    }

    // MARK: querying the host

    private func queryHost(_ module: ModulePath) async throws(GitFailure) -> GitRepositoryLocation {
        let tag = try await tag(for: module.text, at: module.text)
        // The author of a page must not control the paths above it, so the prefix's own page must agree.
        if tag.prefix != module.text, try await self.tag(for: module.text, at: tag.prefix) != tag {
            throw .notFound(
                "the go-import pages (?go-get=1) of \(module) and \(tag.prefix) do not name the same repository"
            )
        }
        guard tag.system == "git" else {
            throw .notFound(
                "\(tag.prefix) is not in a git repository; its version control system is \(QuotedText(tag.system))"
            )
        }
        let folder = tag.folder
        guard
            folder.split(separator: "/").allSatisfy({
                PathElementRules.violation(in: Array($0.utf8)[...], kind: .fileName) == nil
            })
        else { throw .notFound("\(tag.prefix) names the invalid subdirectory \(QuotedText(folder))") }
        do throws(GitRemoteError) {
            let remote = try GitRemote(tag.url)
            guard remote.scheme != .file else {
                throw GitRemoteError(
                    text: tag.url, reason: "file URLs are allowed only in the node's configuration")
            }
            return GitRepositoryLocation(root: tag.prefix, remote: remote, folder: folder)
        } catch {
            throw .notFound("\(tag.prefix): \(error)")
        }
    }

    /// Returns the single `go-import` tag for `module` on the page at `path`.
    private func tag(for module: String, at path: String) async throws(GitFailure) -> GoImportTag {
        let page = try await page(of: path)
        let tags = GoImportTag.tags(in: page).filter {
            module == $0.prefix || module.hasPrefix($0.prefix + "/")
        }
        // The page may also name a module proxy.
        let own = tags.filter { $0.system != "mod" }
        guard let tag = own.first ?? tags.first else {
            throw .notFound("https://\(path)?go-get=1 does not name a repository for \(module)")
        }
        guard own.count < 2 else {
            throw .notFound("https://\(path)?go-get=1 names several repositories for \(module)")
        }
        return tag
    }

    private func page(of path: String) async throws(GitFailure) -> [UInt8] {
        let url: UpstreamURL
        do throws(UpstreamURLError) { url = try UpstreamURL(parsing: "https://\(path)?go-get=1") } catch {
            throw .notFound("\(error)")
        }
        var request = UpstreamRequest(url, limit: 64 << 20)
        request.timeout = timeout
        do throws(UpstreamFailure) {
            let answer = try await http.get(request)
            defer { answer.body.cancel() }
            var page: [UInt8] = []
            while page.count < Self.pageLimit, let part = try await answer.body.next() {
                page += part.readableBytesView
            }
            return page
        } catch {
            switch error {
            // The page may be served with an error status.
            case .refused(let refusal) where refusal.status < 500 && refusal.status != 429:
                return refusal.body
            case .timeout: throw .slow("\(error)")
            default: throw .unreachable("\(error)")
            }
        }
    }

    // MARK: while the host is unreachable

    private func remembered(_ module: ModulePath) -> GitRepositoryLocation? {
        roots.withLock { roots in
            roots.values.filter { module.text == $0.root || module.text.hasPrefix($0.root + "/") }
                .max { $0.root.utf8.count < $1.root.utf8.count }
        }
    }

    private func note(_ location: GitRepositoryLocation) {
        let text = roots.withLock { roots -> String? in
            guard roots[location.root] != location else { return nil }
            roots[location.root] = location
            return roots.values.map { "\($0.root) \($0.remote) \($0.folder)\n" }.sorted().joined()
        }
        guard let text else { return }
        // A failure is harmless: the file only saves a later request.
        try? AtomicFile.write(text.utf8, to: record)
    }
}

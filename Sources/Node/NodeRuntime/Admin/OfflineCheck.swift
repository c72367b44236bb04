import ContentAdmin
import GoModule
import OCI
import Prefetch
import Selectors
import StatusReport
import Support
import Warming

/// Asks a node whether its site has everything that `warm` would fetch. Nothing is fetched.
package struct OfflineCheck {
    package let client: NodeClient
    package let parser: PinPattern

    package init(client: NodeClient, parser: PinPattern) {
        self.client = client
        self.parser = parser
    }

    /// Returns the state of each image, module and go.mod of a request whose tags are selected, and the
    /// toolchains that it leaves out.
    /// - Parameter platforms: those of the images that name none. Without any, the platforms that were pulled.
    package func states(of request: WarmRequest, platforms: [Platform]) async throws -> (
        items: [OfflineItem], missingToolchains: [String]
    ) {
        var named: [ImageReference: [Platform]] = [:]
        for (name, platforms) in request.namedPlatforms {
            if let image = try? parser.written(name) { named[image, default: []] += platforms }
        }
        let images = request.pins.keys.sorted { "\($0)" < "\($1)" }.map { image in
            let wanted = named[image, default: []].isEmpty ? platforms : named[image, default: []]
            return OfflineQuestion.Item(.image, "\(image)", platforms: wanted.map(\.description))
        }
        var modules = request.modules
        let items = try await ask(images).contents + states(of: &modules)
        return (items, modules.missingToolchains)
    }

    /// Follows the module graph through the go.mod files that the site has.
    private func states(of list: inout WarmList) async throws -> [OfflineItem] {
        var done = 0
        var unresolved: [OfflineItem] = []
        while done < list.items.count {
            let items = list.items.dropFirst(done)
            done = list.items.count
            var graph: [(module: ModuleIdentity, whole: Bool, root: Int)] = []
            for item in items {
                if case .graph(let module, let whole, let root) = item { graph.append((module, whole, root)) }
                guard case .named(let path, let query) = item else { continue }
                if let version = query?.version {
                    list.add(named: try await module(containing: path, version))
                } else {
                    let reason = "the version that this stands for is not checked; specify a version"
                    unresolved.append(OfflineItem(.module, "\(item)", .unknown, reason: reason))
                }
            }
            let files = try await ask(graph.map { .init(.goMod, "\($0.module)", content: true) }).files
            for (module, whole, root) in graph {
                if let text = files["\(module)"], let file = try? GoModFile(parsing: text, isDependency: true)
                {
                    list.addGraph(of: file, module, whole: whole, root: root)
                } else {
                    let reason = "its requirements cannot be read"
                    unresolved.append(OfflineItem(.module, "\(module)/go.mod", .unknown, reason: reason))
                }
            }
        }
        list.addSelectedZips()
        var goMods: Set<ModuleIdentity> = []
        for item in list.items {
            switch item {
            case .file(let module, .mod), .graph(let module, _, _): goMods.insert(module)
            default: break
            }
        }
        let states = try await ask(
            list.modules.sorted().map { .init(.module, "\($0)") }
                + goMods.subtracting(list.modules).sorted().map { .init(.goMod, "\($0)") }
        ).contents
        var reported = Set(states.filter { !$0.state.isPullable }.flatMap { [$0.name, $0.name + "/go.mod"] })
        return states + unresolved.filter { reported.insert($0.name).inserted }
    }

    /// Returns the longest prefix of a package's path that is a module at the site, or else the path itself.
    private func module(containing path: ModulePath, _ version: ModuleVersion) async throws -> ModuleIdentity
    {
        let elements = path.text.split(separator: "/")
        let candidates = elements.indices.reversed()
            .compactMap { try? ModulePath(elements[...$0].joined(separator: "/")) }
            .map { ModuleIdentity(path: $0, version: version) }
        let states = try await ask(candidates.map { .init(.goMod, "\($0)") }).contents
        return zip(candidates, states).first { $1.state.isPullable }?.0
            ?? ModuleIdentity(path: path, version: version)
    }

    private func ask(_ items: [OfflineQuestion.Item]) async throws -> (
        contents: [OfflineItem], files: [String: String]
    ) {
        var (contents, files) = ([OfflineItem](), [String: String]())
        for batch in items.batches(of: OfflineQuestion.limit) {
            let answer = try await client.call(ContentRoutes.checkSite, OfflineQuestion(items: Array(batch)))
            contents += answer.contents
            files.merge(answer.files) { first, _ in first }
        }
        return (contents, files)
    }
}

/// Selects tags among those that the site has, as a node does during an outage.
extension OfflineCheck: ContentService {
    package func tags(of repository: Repository, options: FetchOptions) async throws(ContentFailure)
        -> [String]
    {
        do {
            let prefix = "\(try parser.reference("\(repository)").repository):"
            var query = ContentQuery()
            query.names = [prefix + "*"]
            return try await client.call(ContentRoutes.listSite, query).contents.map {
                String($0.name.dropFirst(prefix.count))
            }
        } catch { throw ContentFailure(.unavailable, "\(error)") }
    }

    package func ensure(
        _: ContentID, as _: Caller, options: FetchOptions, progress: @Sendable (Int64) -> Void
    )
        async throws(ContentFailure) -> StoredContent
    {
        throw Self.refusal
    }

    package func referrers(of _: Digest, in _: Repository, options: FetchOptions) async throws(ContentFailure)
        -> [Descriptor]
    {
        throw Self.refusal
    }

    private static var refusal: ContentFailure { ContentFailure(.unavailable, "--check fetches nothing") }
}

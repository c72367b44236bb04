import Access
import GoModule
import GoProxyCore
import HTTPFront
import PullThrough
import Support
import Upstream

/// Predicts the go command's next requests.
extension GoModuleResponder {
    /// Parsing a larger go.mod would delay the response.
    private static let followedSizeLimit: Int64 = 64 << 10

    /// Reads ahead the next small file of a version that has missed the cache.
    /// - Returns: whether the client's requests are being read ahead.
    func readAhead(after resource: GoResource, _ request: Request) async -> Bool {
        guard request.method == .get, !request.forbidsFetching, request.query == nil,
            let agent = request.headers["User-Agent"],
            // Older versions of the go command send the default name of Go's HTTP library.
            agent.hasPrefix("GoCommand/") || agent.hasPrefix("Go-http-client/"),
            let version = resource.version, readAhead.noteMiss(resource)
        else { return false }
        let module = ModuleIdentity(path: resource.module, version: version)
        if let next = await permittedFile(module, resource.kind == .mod ? .info : .mod, request) {
            readAhead.add([.init(resource: next)])
        }
        return true
    }

    /// Reads ahead the go.mod files of the modules that a go.mod requires.
    func readAheadRequirements(in content: NamedContent, of module: ModulePath, _ request: Request) async {
        // A private go.mod can name modules that the client never requests from a proxy.
        guard content.reference.verified == .verified, content.reference.access == .public,
            let bytes = try? await content.object.wholeBytes(atMost: Self.followedSizeLimit),
            let file = try? GoModFile(parsing: String(decoding: bytes, as: UTF8.self), isDependency: true)
        else { return }
        var candidates: [ModuleReadAhead.Candidate] = []
        for requirement in file.requirements where mayReveal(requirement.path, requiredBy: module) {
            guard let version = requirement.version.version,
                let next = await permittedFile(
                    ModuleIdentity(path: requirement.path, version: version), .mod, request)
            else { continue }
            candidates.append(.init(resource: next, isGuess: file.isPruned))
        }
        readAhead.add(candidates)
    }

    /// Returns whether the name of a requirement is public, or already known to every server that would see it.
    private func mayReveal(_ requirement: ModulePath, requiredBy module: ModulePath) -> Bool {
        guard sources.check.hasDatabase(requirement) else { return false }
        let authority = sources.check.authority
        if authority.recordsOnlyPublic(module) { return true }
        let upstreams = sources.upstreams.forPublic.list.upstreams
        return upstreams.count == 1 && !upstreams[0].isParent && !sources.upstreams.isConfigured(module)
            && authority.sharesDatabase(module, requirement)
    }

    /// Returns a file if it comes from a module proxy, and the access rules and the policy allow it without delay.
    private func permittedFile(_ module: ModuleIdentity, _ kind: ModuleFile.Kind, _ request: Request) async
        -> GoResource?
    {
        let (path, upstreams) = (module.path, sources.upstreams)
        guard !upstreams.isHosted(path), !upstreams.isFromGit(path), !upstreams.isReserved(path),
            let resource = try? ModuleFile(module, kind).resource, resource.isImmutable,
            let admission = await admission(of: request, to: path)?.applyingScope(to: resource),
            admission.includesPrivate || !sources.check.isPrivate(path),
            case .now(.allow) = decision(on: resource, admission).0
        else { return nil }
        return resource
    }
}

extension GoModFile {
    /// From Go 1.17 on, the go command does not load the requirements of a dependency unless the main module lists
    /// them too (go.dev/ref/mod, "Module graph pruning").
    fileprivate var isPruned: Bool {
        let numbers = (goVersion ?? "").split(separator: ".").map { Int($0.prefix(while: \.isNumber)) ?? 0 }
        return !numbers.lexicographicallyPrecedes([1, 17])
    }
}

import Access
import HTTPFront
import OCI
import PullThrough
import RegistryCore
import Routing
import Support

/// The parts of the node that its tunnels use.
package struct TunnelNode: Sendable {
    let responder: any Responder
    let access: AccessRules
    private let policy: any PolicyControl
    private let directory: RegistryDirectory
    private let coordinator: FetchCoordinator
    let sessions: SessionTokenIssuer
    /// A client node does not get docker's logins. It would serve what it fetched with them to all local users.
    let isClientNode: Bool
    let bypasses: BypassMonitor
    let report: @Sendable (Request, Response) -> Void

    /// - Parameters:
    ///   - responder: that of the client listener, with its access checks and limits.
    ///   - report: is told how each pull has ended that the node could not serve.
    package init(
        responder: any Responder, access: AccessRules, policy: any PolicyControl,
        directory: RegistryDirectory,
        coordinator: FetchCoordinator, sessions: SessionTokenIssuer, isClientNode: Bool,
        bypasses: BypassMonitor,
        report: @escaping @Sendable (Request, Response) -> Void
    ) {
        self.responder = responder
        self.access = access
        self.policy = policy
        self.directory = directory
        self.coordinator = coordinator
        self.sessions = sessions
        self.isClientNode = isClientNode
        self.bypasses = bypasses
        self.report = report
    }

    /// Returns whether a caller without a login is one of the site's clients rather than a guest or a stranger: the
    /// access rules give its address some private images.
    func isClient(withoutLogin original: Request) async -> Bool {
        var request = original
        request.headers.remove("Authorization")
        guard access.allowsAnonymous(request), case .success(let scope) = await access.scope(of: request)
        else { return false }
        return directory.upstreams.contains { scope.gives(.private, of: $0.host) }
    }

    /// Ends the freshness of the tags that a request may have moved or deleted at the registry.
    /// - Parameter request: the request as the node would get it.
    func noteChange(by request: Request, _ response: Response) async {
        // After a server error or a broken connection, the outcome is unknown.
        guard request.method == .put || request.method == .delete,
            !(400..<500).contains(response.status.code),
            let asked = try? RegistryRequest(target: request.target, query: request.query),
            case .manifest(let reference) = asked.endpoint,
            let repository = try? directory.resolve(path: asked.path, namespace: asked.namespace).repository
        else { return }
        let fields = (try? RegistryRequest.all(of: request.query ?? "")) ?? []
        var tags = fields.compactMap { $0.0 == "tag" ? try? Tag($0.1) : nil }
        if case .tag(let tag) = reference { tags.append(tag) }
        let stated = request.method == .put ? response.headers["Docker-Content-Digest"] : nil
        for tag in tags {
            await coordinator.notePassedPush(
                of: repository.referenceName(of: tag), to: stated.flatMap { try? Digest(parsing: $0) })
        }
    }

    /// Returns the denial if the node's policy forbids a name.
    func denial(ofName asked: RegistryRequest) async -> RegistryError? {
        guard let (repository, tag, digest) = subject(of: asked) else { return nil }
        return await denial(policy.verdict(on: .image(repository, tag: tag, digest: digest)))
    }

    /// Returns the denial if the node's policy forbids the content that the registry has for a name.
    /// - Parameter stated: the digest in the registry's response.
    func denial(ofContent asked: RegistryRequest, stated: Digest?) async -> RegistryError? {
        guard let (repository, tag, requested) = subject(of: asked), let digest = requested ?? stated
        else { return nil }
        let content: PolicyContent
        switch asked.endpoint {
        case .manifest: content = .manifest(repository, tag: tag, digest)
        case .blob: content = .blob(repository, digest)
        case .base, .catalog, .tags, .referrers: return nil
        }
        let name = policy.verdict(on: .image(repository, tag: tag, digest: digest))
        return await denial(name.and { [policy] in policy.verdict(onContent: content) })
    }

    private func denial(_ decision: PolicyDecision) async -> RegistryError? {
        guard case .deny(let reason) = await decision.value else { return nil }
        return .deniedByPolicy(reason)
    }

    private func subject(of asked: RegistryRequest) -> (Repository, Tag?, Digest?)? {
        guard !policy.allowsAll,
            let repository = try? directory.resolve(path: asked.path, namespace: asked.namespace).repository
        else { return nil }
        return switch asked.endpoint {
        case .manifest(.tag(let tag)): (repository, tag, nil)
        case .manifest(.digest(let digest)), .blob(let digest): (repository, nil, digest)
        case .base, .catalog, .tags, .referrers: (repository, nil, nil)
        }
    }
}

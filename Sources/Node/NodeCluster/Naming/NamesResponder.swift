import Access
import HTTPFront
import NodeConfig
import OCI
import ProxyFront
import Routing
import Upstream

/// Serves the node's name table at `GET /api/v1/names`. Names that the access rules let the caller use are
/// sent in clear text, and the others as hashes.
package struct NamesResponder: Responder {
    /// The maximum number of `image` query fields that are used.
    package static let segmentLimit = 16
    private static let publicRegistries = Set(PublicRegistries.all.map(\.upstream.host))

    /// The full table, including private names.
    package let table: NameTable
    /// The names of other nodes from which `table` was built.
    package let inherited: NameTable
    package let access: AccessRules
    package let learner: NameLearner
    /// Called when a node asks that has this one as its parent, other than a client node.
    private let noteChild: @Sendable () -> Void

    package init(
        table: NameTable, inherited: NameTable, access: AccessRules, learner: NameLearner,
        noteChild: @escaping @Sendable () -> Void
    ) {
        self.table = table
        self.inherited = inherited
        self.access = access
        self.learner = learner
        self.noteChild = noteChild
    }

    package func respond(to request: Request) -> Answer {
        if let refusal = request.readOnlyRefusal { return refusal }
        return .later {
            switch await access.scope(of: request) {
            case .failure(let refusal):
                return .text(refusal.status, refusal.reason, headers: refusal.headers)
            case .success(let scope):
                if request.headers["Via"]?.contains("edgenode") == true,
                    AccessRules.clientNodeToken(of: request) == nil
                {
                    noteChild()
                }
                if let next = await successor(for: request) {
                    return await next.respond(to: request).response()
                }
                return .json(table(for: scope).encoded)
            }
        }
    }

    /// Checks with the node's own parents first, so that a new name passes a chain of nodes within one request.
    private func successor(for request: Request) async -> (any Responder)? {
        let chain = RequestChain(via: request.headers["Via"] ?? "")
        guard chain.rejectionReason(at: learner.localHop) == nil else { return nil }
        let segments = QueryFields(request.query).values("image").prefix(Self.segmentLimit)
            .compactMap { try? RegistryHost($0) }.filter(\.isShort)
        return await RequestChain.$current.withValue(chain) {
            await learner.check(NameCheck(segments: segments), against: inherited)?.responder
        }
    }

    private func table(for scope: AccessScope) -> NameTable {
        var shown = table
        var hidden = HashedNames(salt: learner.salt)
        shown.registries = []
        shown.modules = []
        shown.mirrored = table.mirrored.filter { scope.gives(.public, of: $0) }
        shown.privateModules = table.privateModules.filter { scope.gives(.private, of: $0) }
        for registry in table.registries {
            if scope.gives(registry.isPrivate ? .private : .public, of: registry.host) {
                shown.registries.append(registry)
                continue
            }
            for name in registry.shortNames { hidden.insert(name) }
            if table.defaultRegistry == .registry(registry.host),
                !Self.publicRegistries.contains(registry.host)
            {
                shown.defaultRegistry = .hidden
            }
        }
        for pattern in table.modules {
            if scope.gives(.private, of: pattern) {
                shown.modules.append(pattern)
            } else {
                hidden.insert(pattern)
            }
        }
        shown.unpublishedModules = table.unpublishedModules.filter(shown.modules.contains)
        shown.hashed = HashedNames.merged(table.hashed + [hidden])
        return shown
    }
}

import ChunkStore
import DeltaTransfer
import GoModule
import GoProxyCore
import HTTPFront
import OCI
import PullThrough
import RegistryCore
import Routing
import Support

/// Keeps this node's table of the names of its parents and peers up to date.
package protocol NameChecker: Sendable {
    /// Whether `check` may wait for another node.
    var mayWait: Bool { get }
    /// The reason why the parents' names could not be fetched.
    var failure: String { get }
    /// Notes that clients are active. Called for every request, on the event loop.
    func noteActivity()
    /// Fetches the names of other nodes.
    /// - Parameter table: the names that the caller uses.
    /// - Returns: the endpoints that have replaced the caller, if the names have changed.
    func check(_ check: NameCheck, against table: NameTable) async -> ContentEndpoints?
}

/// The two entrances to the content of one configuration.
package typealias ContentEndpoints = (responder: any Responder, service: LocalContentService)

/// The options for a name check.
package struct NameCheck: Sendable {
    /// The first segments of the image names to check.
    package var segments: [RegistryHost]
    /// A parent that was queried within this time is not queried again.
    package var maxAge: Duration
    /// Whether the request fails without a result, in which case the check waits even for a slow parent.
    package var isRequired: Bool

    package init(segments: [RegistryHost] = [], maxAge: Duration = .zero, isRequired: Bool = false) {
        (self.segments, self.maxAge, self.isRequired) = (segments, maxAge, isRequired)
    }
}

/// Checks a name with the parents before a cache miss sends it to an upstream, and rejects the request if no
/// parent has ever reported its names (docs/reference/parents.md). Cache hits are not checked.
package struct NameGate: Responder {
    package enum Content: Sendable {
        case images(RegistryResponder)
        /// - Parameter bypassesParents: whether modules or checksums are requested from sources other than
        ///   the parents.
        case modules(GoModuleResponder, databases: [String], bypassesParents: Bool)
    }

    /// A request whose meaning depends on the names of other nodes.
    private struct Guess {
        let name: String
        var check: NameCheck
        /// Whether the request proceeds even if the names are unknown.
        var isHarmless = false
        /// The reference name of the requested content.
        var reference: ReferenceName?
        /// The freshness lifetime of that reference, or nil if it never expires.
        var freshFor: Duration?
        /// Set for requests by digest and for lists, where any cached content of the repository confirms its
        /// name.
        var repository: Repository?
    }

    private let inner: any Responder
    private let content: Content
    private let table: NameTable
    private let checker: any NameChecker
    private let coordinator: FetchCoordinator

    /// - Parameter table: the names with which `inner` was created.
    package init(
        _ inner: any Responder, for content: Content, table: NameTable, checker: any NameChecker,
        coordinator: FetchCoordinator
    ) {
        (self.inner, self.content, self.table) = (inner, content, table)
        (self.checker, self.coordinator) = (checker, coordinator)
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile? {
        checker.noteActivity()
        return inner.publicFile(at: target)
    }

    package func respond(to request: Request) -> Answer {
        // The node's check of a rollout must cause no request to a parent.
        if request.method == .head, !StoreUse.isRecorded { return inner.respond(to: request) }
        checker.noteActivity()
        let answer = inner.respond(to: request)
        switch answer {
        case .later(let work):
            return .later {
                switch await verdict(on: guess(request)) {
                case .proceed: await work()
                case .replaced(let next): await next.responder.respond(to: request).response()
                case .unknown(let name): refusal(of: name)
                }
            }
        case .now(let response) where !table.isComplete && (400..<500).contains(response.status.code):
            // The incomplete name table may have caused the error.
            return .later {
                let next = await checker.check(NameCheck(maxAge: .seconds(1)), against: table)
                return await next?.responder.respond(to: request).response() ?? response
            }
        case .now: return answer
        }
    }

    /// Checks the name of an image, and returns the service to use instead if the names have changed.
    func successor(for asked: RegistryRequest) async throws(RegistryError) -> LocalContentService? {
        checker.noteActivity()
        return switch await verdict(on: guess(asked)) {
        case .proceed: nil
        case .replaced(let next): next.service
        case .unknown(let name): throw registryError(name)
        }
    }

    /// Checks the name of a module, and returns the service to use instead if the names have changed.
    func successor(for asked: GoRequest) async throws(GoProxyError) -> LocalContentService? {
        checker.noteActivity()
        return switch await verdict(on: guess(asked)) {
        case .proceed: nil
        case .replaced(let next): next.service
        case .unknown(let name): throw GoProxyError(.unavailable, refusal(of: name))
        }
    }

    private enum Verdict {
        case proceed
        case replaced(ContentEndpoints)
        case unknown(name: String)
    }

    private func verdict(on guess: Guess?) async -> Verdict {
        var check = guess?.check ?? NameCheck()
        if table.isComplete {
            guard let guess else { return .proceed }
            if checker.mayWait, await isFresh(guess) { return .proceed }
        } else if let guess, !guess.isHarmless, await !isCached(guess) {
            check.isRequired = true
        } else {
            check.maxAge = .seconds(1)
        }
        if let next = await checker.check(check, against: table) { return .replaced(next) }
        guard check.isRequired, let guess else { return .proceed }
        return .unknown(name: guess.name)
    }

    private func guess(_ request: Request) -> Guess? {
        if case .modules(_, let databases, let bypassesParents) = content {
            guard bypassesParents else { return nil }
            // The first file of a batch says nothing about the others.
            if ModuleBatch.requests(in: request) != nil {
                return Guess(name: "the requested modules", check: NameCheck(maxAge: .seconds(1)))
            }
            return (try? GoRequest(parsing: request.target, databases: databases)).flatMap(guess)
        }
        if request.method == .get || request.method == .head {
            let target = DeltaRoute.blobTarget(of: request.target) ?? request.target
            return (try? RegistryRequest(target: target, query: request.query)).flatMap(guess)
        }
        guard case .images(let images) = content, let asked = images.hosted?.target(of: request),
            asked.namespace == nil
        else { return nil }
        return guess(path: asked.path, nil)
    }

    private func guess(_ asked: RegistryRequest) -> Guess? {
        // The name was already checked when the manifest was requested.
        if case .blob = asked.endpoint, table.isComplete { return nil }
        return asked.namespace == nil ? guess(path: asked.path, asked.endpoint) : nil
    }

    private func guess(path: String, _ endpoint: RegistryRequest.Endpoint?) -> Guess? {
        guard case .images(let images) = content, !images.directory.namesRegistry(path),
            let (repository, upstream) = try? images.directory.resolve(path: path, namespace: nil),
            upstream.hosted == nil
        else { return nil }
        let segment = path.firstSegment.flatMap { try? RegistryHost($0) }
        var guess = Guess(name: path, check: NameCheck(segments: segment.map { [$0] } ?? []))
        if segment?.text == ShortNames.library {
            if table.isComplete { return nil }
            guess.isHarmless = true
        }
        switch endpoint {
        case .manifest(.tag(let tag)):
            guess.reference = repository.referenceName(of: tag)
            guess.freshFor = upstream.freshFor(repository, tag) ?? RegistryUpstream.standardFreshFor
        case .manifest(.digest(let digest)), .blob(let digest):
            (guess.reference, guess.repository) = (repository.referenceName(of: digest), repository)
        case .tags, .referrers: guess.repository = repository
        case .base, .catalog, nil: break
        }
        return guess
    }

    private func guess(_ asked: GoRequest) -> Guess? {
        guard case .modules(let modules, _, bypassesParents: true) = content,
            let module = asked.module, !modules.isConfigured(module)
        else { return nil }
        // A build requests hundreds of modules at once.
        var guess = Guess(name: module.text, check: NameCheck(maxAge: .seconds(1)))
        if let resource = try? GoResource(asked) {
            guess.reference = resource.name
        } else if let version = asked.lookedUp {
            // The go command looks up the checksums of cached modules too.
            guess.reference = (try? ModuleFile(version, .mod))?.name
        }
        return guess
    }

    private func isFresh(_ guess: Guess) async -> Bool {
        guard let name = guess.reference, let cached = try? await coordinator.store.reference(name) else {
            return false
        }
        return guess.freshFor.map { coordinator.isFresh(cached, for: $0) } ?? true
    }

    /// Content that was cached before the node learned names stays available while the parents are unreachable.
    private func isCached(_ guess: Guess) async -> Bool {
        guard let repository = guess.repository else {
            guard let name = guess.reference else { return false }
            return (try? await coordinator.store.reference(name)) != nil
        }
        let links = try? await coordinator.store.references(prefix: "\(Repository.prefix)\(repository)@") {
            _ in
            nil
        }
        return links?.isEmpty == false
    }

    private func reason(_ name: String) -> String {
        "this node cannot yet determine whether its parent hosts \(name): \(checker.failure)"
    }

    private func registryError(_ name: String) -> RegistryError {
        RegistryError(
            .serviceUnavailable, .unavailable,
            "\(reason(name)); for a public image, include the registry, as in docker.io/\(name)",
            headers: ["Retry-After": "5"])
    }

    private func refusal(of name: String) -> Response {
        guard case .images = content else {
            return GoResponses.problem(
                503, "unavailable: \(reason(name))", ["Retry-After": "5"],
                proxyError: "destination_unavailable")
        }
        var response = registryError(name).response
        RegistryResponses.finish(&response.headers, namespace: nil)
        return response
    }
}

extension GoRequest {
    /// The module version whose checksums are requested.
    fileprivate var lookedUp: ModuleIdentity? {
        if case .sumDB(_, .lookup(let module)) = self { module } else { nil }
    }
}

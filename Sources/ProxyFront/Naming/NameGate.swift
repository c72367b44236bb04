import ChunkStore
import DeltaTransfer
import GoModule
import GoProxyCore
import HTTPFront
import Hosting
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
    /// - Returns: the responder that has replaced the caller, if the names have changed.
    func check(_ check: NameCheck, against table: NameTable) async -> (any Responder)?
}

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
/// parent has ever reported its names (docs/cluster.md). Cache hits are not checked.
package struct NameGate: Responder {
    package enum Content: Sendable {
        case images(RegistryDirectory)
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
        checker.noteActivity()
        let answer = inner.respond(to: request)
        switch answer {
        case .later(let work):
            return .later {
                if let response = await intercepted(request) { return response }
                return await work()
            }
        case .now(let response) where !table.isComplete && (400..<500).contains(response.status.code):
            // The incomplete name table may have caused the error.
            return .later {
                let next = await checker.check(NameCheck(maxAge: .seconds(1)), against: table)
                return await next?.respond(to: request).response() ?? response
            }
        case .now: return answer
        }
    }

    /// Returns a response that replaces the inner responder's, or nil to use the inner one.
    private func intercepted(_ request: Request) async -> Response? {
        let guess = guess(request)
        var check = guess?.check ?? NameCheck()
        if table.isComplete {
            guard let guess else { return nil }
            if checker.mayWait, await isFresh(guess) { return nil }
        } else if let guess, !guess.isHarmless, await !isCached(guess) {
            check.isRequired = true
        } else {
            check.maxAge = .seconds(1)
        }
        if let next = await checker.check(check, against: table) {
            return await next.respond(to: request).response()
        }
        return check.isRequired ? guess.map { refusal(of: $0.name) } : nil
    }

    private func guess(_ request: Request) -> Guess? {
        switch content {
        case .images(let directory): imageGuess(request, directory)
        case .modules(let modules, let databases, let bypassesParents):
            bypassesParents ? moduleGuess(request, modules, databases) : nil
        }
    }

    private func imageGuess(_ request: Request, _ directory: RegistryDirectory) -> Guess? {
        let path: String
        var endpoint: RegistryRequest.Endpoint?
        if request.method == .get || request.method == .head {
            let target = DeltaRoute.blobTarget(of: request.target) ?? request.target
            guard let asked = try? RegistryRequest(target: target, query: request.query),
                asked.namespace == nil
            else { return nil }
            // The name was already checked when the manifest was requested.
            if case .blob = asked.endpoint, table.isComplete { return nil }
            (path, endpoint) = (asked.path, asked.endpoint)
        } else {
            guard let asked = try? HostedRequest(request), asked.namespace == nil else { return nil }
            path = asked.path
        }
        guard !directory.namesRegistry(path),
            let (repository, upstream) = try? directory.resolve(path: path, namespace: nil),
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
            guess.freshFor = upstream.freshFor(repository, tag)
        case .manifest(.digest(let digest)), .blob(let digest):
            (guess.reference, guess.repository) = (repository.referenceName(of: digest), repository)
        case .tags, .referrers: guess.repository = repository
        case .base, .catalog, nil: break
        }
        return guess
    }

    private func moduleGuess(_ request: Request, _ modules: GoModuleResponder, _ databases: [String])
        -> Guess?
    {
        guard let asked = try? GoRequest(parsing: request.target, databases: databases),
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
        return guess.freshFor.map { coordinator.age(of: cached) < $0 } ?? true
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

    private func refusal(of name: String) -> Response {
        let reason = "this node cannot yet determine whether its parent hosts \(name): \(checker.failure)"
        guard case .images = content else {
            return GoResponses.problem(
                503, "unavailable: \(reason)", ["Retry-After": "5"], proxyError: "destination_unavailable")
        }
        var response = RegistryError(
            .serviceUnavailable, .unavailable,
            "\(reason); for a public image, include the registry, as in docker.io/\(name)",
            headers: ["Retry-After": "5"]
        ).response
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

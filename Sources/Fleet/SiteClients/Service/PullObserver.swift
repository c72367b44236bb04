import ChunkStore
import FleetModel
import HTTPFront
import NIOCore
import NodeTrust
import Problems
import Support
import Synchronization
import Upstream

/// Tells the `ClientMonitor` how the clients' requests for images and modules end, and serves the requests of
/// `ReleaseCheck` as it would serve a client's.
package struct PullObserver: Responder {
    /// A manifest that was served, also from the server's response cache.
    private struct ServedManifest: Sendable {
        let monitor: ClientMonitor
        let path: String
        let digest: String
        let host: String?

        func note(client: String, logins: Set<String> = []) {
            monitor.manifests.add(1, ordering: .relaxed)
            let now = monitor.now
            monitor.table.withLock { table in
                table.notePull(of: digest, by: client, logins: logins, host: host, at: now)
                guard !table.stored.failures.isEmpty else { return }
                table.stored.failures.noteSuccess(path, client: table.addresses.key(of: client))
            }
        }
    }

    private struct Reuse: ResponseReuse {
        let inner: any ResponseReuse
        let manifest: ServedManifest

        var isLasting: Bool { inner.isLasting }
        func count(uses: Int) { inner.count(uses: uses) }

        func use(for client: String?) -> Bool {
            guard inner.use(for: client) else { return false }
            if let client { manifest.note(client: client) }
            return true
        }
    }

    /// A client that disconnects sooner was interrupted; one that disconnects later has timed out.
    private static let shortestTimeout = Duration.seconds(10)

    private let inner: any Responder
    private let monitor: ClientMonitor
    private let ignoredRepository: String

    /// Puts an observer in front of the routes of the registry and the module proxy.
    /// - Parameter repository: one whose pulls say nothing about a client's use.
    package static func observing(
        _ routes: [Router.Route], for monitor: ClientMonitor, ignoring repository: String
    )
        -> [Router.Route]
    {
        routes.map { route in
            if route.path == ClientProfile.path {
                return route.wrapped { PlatformObserver(inner: $0, monitor: monitor) }
            }
            guard route.path == "/v2/" || route.path == "/" else { return route }
            return route.wrapped { PullObserver(inner: $0, monitor: monitor, ignoredRepository: repository) }
        }
    }

    /// Returns the function that is told the final response to each request with `hasFallback` that the node could
    /// not serve.
    package static func observingFallbacks(for monitor: ClientMonitor, ignoring repository: String)
        -> @Sendable (Request, Response) -> Void
    {
        let observer = PullObserver(inner: Router([]), monitor: monitor, ignoredRepository: repository)
        return { request, response in
            guard monitor.isActive.load(ordering: .relaxed) else { return }
            if response.status.code < 400 {
                observer.noteSuccess(of: request)
            } else {
                observer.noteFailure(of: request, response: response)
            }
        }
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile? { inner.publicFile(at: target) }

    package func respond(to request: Request) -> Answer {
        guard monitor.isActive.load(ordering: .relaxed), request.method == .get || request.method == .head
        else {
            return inner.respond(to: request)
        }
        if request.method == .head, request.headers[ReleaseCheck.secretHeader] == monitor.checkSecret {
            return answerCheck(request)
        }
        switch inner.respond(to: request) {
        case .now(let response): return .now(observe(response, to: request))
        case .later(let work):
            return .later {
                let start = ContinuousClock.now
                let response = await work()
                guard Task.isCancelled else { return observe(response, to: request) }
                if .now - start >= Self.shortestTimeout { noteFailure(of: request, response: nil) }
                return response
            }
        }
    }

    private func observe(_ response: Response, to request: Request) -> Response {
        guard response.status.code < 400 else {
            if !request.hasFallback { noteFailure(of: request, response: response) }
            return response
        }
        guard Self.isForManifest(request.target) else {
            noteSuccess(of: request)
            return response
        }
        guard let client = client(of: request), let digest = response.headers["Docker-Content-Digest"] else {
            return response
        }
        let host = request.headers["Host"].map { String($0.prefix { $0 != ":" }) }
        let manifest = ServedManifest(monitor: monitor, path: request.target, digest: digest, host: host)
        manifest.note(client: client, logins: monitor.logins(of: request, from: client, isServed: true))
        var response = response
        response.reuse = response.reuse.map { Reuse(inner: $0, manifest: manifest) }
        return response
    }

    private func noteSuccess(of request: Request) {
        guard monitor.hasFailures.load(ordering: .relaxed), let client = request.client else { return }
        monitor.table.withLock {
            $0.stored.failures.noteSuccess(request.target, client: $0.addresses.key(of: client))
        }
    }

    /// - Parameter response: nil if the client has given up.
    private func noteFailure(of request: Request, response: Response?) {
        let status = response?.status.code ?? 504
        // A client node's report follows a pull that has succeeded.
        guard request.headers[NodeHeaders.pulled] == nil, request.target.utf8.count <= 512,
            let client = client(of: request),
            let failure = PullFailure(request, status: status)
        else { return }
        let cause = failure.cause(in: response)
        let now = monitor.now
        // Refused credentials are not checked again, which would count as a second attempt to guess them.
        let logins = status == 401 ? [] : monitor.logins(of: request, from: client)
        monitor.update { table in
            guard table.isClient(table.addresses.key(of: client), logins: logins) else { return }
            table.noteLogins(logins, of: client, at: now)
            if let digest = failure.digest { table.noteFailedPull(of: digest.description, by: client) }
            table.stored.failures.add(
                request.target, cause: cause, client: table.addresses.key(of: client), at: now)
        }
    }

    /// Returns nil for a child node, which reports on its own clients, and for the ignored repository.
    private func client(of request: Request) -> String? {
        if let via = request.headers["Via"], !RequestChain(via: via).hops.isEmpty { return nil }
        return request.target.utf8.firstRange(of: ignoredRepository.utf8) == nil ? request.client : nil
    }

    private static func isForManifest(_ target: String) -> Bool {
        guard let slash = target.utf8.lastIndex(of: UInt8(ascii: "/")) else { return false }
        return target.utf8[..<slash].reversed().starts(with: "/manifests".utf8.reversed())
    }

    // MARK: the node's own check

    /// Answers with the rights of the client that the request names, and without counting as use or as traffic.
    private func answerCheck(_ original: Request) -> Answer {
        var request = original
        request.remoteName = original.headers[ReleaseCheck.clientHeader]
        request.remoteAddress = request.remoteName.flatMap { try? SocketAddress(ipAddress: $0, port: 0) }
        request.isLoopback = request.remoteName == SiteAddresses.local
        request.wantsReuse = false
        return .later { [request] in
            var response = await StoreUse.unrecorded { await inner.respond(to: request).response() }
            response.servedFrom = nil
            if response.status.code >= 400 {
                let reason = response.failureReason.printableASCII.shortened(toBytes: FailedPull.reasonLimit)
                response.headers.add(ReleaseCheck.reasonHeader, reason)
            }
            return response
        }
    }
}

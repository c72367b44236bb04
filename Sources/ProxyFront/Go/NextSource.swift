import ChunkStore
import GoModule
import GoProxyCore
import HTTPFront
import NIOCore
import Support
import Synchronization
import Upstream

/// Words the responses to the go command so that it uses its next source while the node cannot connect to its upstreams
/// (docs/reference/go-proxy.md, "go's next source").
final class NextSource: Sendable {
    /// How long after a module's file go may ask whether the node offers a checksum database.
    private static let downloadLifetime = Duration.seconds(120)

    private let sources: ModuleSources
    private let databases: SumDBs?
    /// The last version on each connection that the cache could not serve. go verifies it next, and one connection
    /// belongs to one run of go, so a failed run does not affect an offline build beside it.
    private let downloads = Mutex(ExpiringCache<SocketAddress, ModuleIdentity>(limit: 4096))

    init(sources: ModuleSources, databases: SumDBs?) {
        self.sources = sources
        self.databases = databases
    }

    /// Returns the response for a module's file. After a comma in `GOPROXY`, go continues only if that is "not found".
    func adapted(_ response: Response, to request: Request, for resource: GoResource) async -> Response {
        guard request.isFromGoCommand else { return response }
        let isOutage = GoResponses.isOutage(response)
        if isOutage || response.servedFrom == .upstream, let connection = request.ownConnection,
            let module = resource.identity, sources.check.hasDatabase(module.path)
        {
            downloads.withLock {
                $0.set(module, for: connection, until: sources.pool.clock.now + Self.downloadLifetime)
            }
        }
        // go takes "not found" from its last source for "no newer version", so only the files of a version get it.
        guard isOutage, resource.isImmutable, isForPublicProxy(resource.module),
            await !mayBeParentPath(resource)
        else { return response }
        return Self.notFound(response)
    }

    /// Serves a checksum database. go chooses one server for all lookups of a run, by the response to `supported`.
    func respond(to asked: SumDBRequest, of name: String, _ request: Request) -> Answer {
        guard let databases else { return .now(.text(.notFound, "not found")) }
        let answer = databases.respond(to: asked, of: name, request)
        guard request.isFromGoCommand else { return answer }
        switch (asked, answer) {
        case (.supported, .now(let supported)):
            let module = request.ownConnection.flatMap(takeDownload)
            return .later {
                guard let outage = await databases.outage(of: name, forLookupOf: module) else {
                    return supported
                }
                return databases.isDefault(name) ? Self.notFound(outage.response) : outage.response
            }
        case (_, .later(let make)) where databases.isDefault(name):
            return .later {
                let response = await make()
                guard GoResponses.isOutage(response) else { return response }
                let headers: Headers = [
                    "Location": "https://\(name)/\(asked.requestPath)", "Cache-Control": "no-store",
                ]
                return Response(status: Status(302), headers: headers, body: .array([]))
            }
        default: return answer
        }
    }

    /// A run asks once, so a later request on the connection belongs to another run.
    private func takeDownload(on connection: SocketAddress) -> ModuleIdentity? {
        downloads.withLock { downloads in
            defer { downloads.remove(connection) }
            return downloads.value(for: connection, now: sources.pool.clock.now)
        }
    }

    /// Whether the node has tried to send the module's name to a public proxy, so that go's next source learns no secret.
    private func isForPublicProxy(_ module: ModulePath) -> Bool {
        !sources.check.isPrivate(module)
            && sources.authoritativeUpstreams(about: module).contains {
                ModuleUpstreams.publicHosts.contains($0.base.origin.host)
            }
    }

    /// go also asks for the parent paths of a module, and ignores their errors. After "not found", an offline build would
    /// wait for its next source.
    private func mayBeParentPath(_ resource: GoResource) async -> Bool {
        guard resource.identity == nil else { return false }
        let below = GoResource.prefix(of: resource.module).dropLast() + "/"
        let found = try? await sources.coordinator.store.references(
            prefix: String(below), after: "", limit: 1)
        return found?.isEmpty != true
    }

    private static func notFound(_ outage: Response) -> Response {
        var response = outage
        response.status = .notFound
        response.headers.remove("Retry-After")
        return response
    }
}

extension Request {
    /// The client's end of the connection. Nil behind a reverse proxy, whose connections carry the requests of many runs.
    fileprivate var ownConnection: SocketAddress? {
        let proxyFields = ["Forwarded", "X-Forwarded-For", "X-Forwarded-Proto", "X-Real-IP", "Via"]
        return proxyFields.contains { headers.contains($0) } ? nil : remoteAddress
    }

    /// Whether the client seems to be go itself, rather than a node, another tool or the local proxy's relay.
    fileprivate var isFromGoCommand: Bool {
        // Before Go 1.27, go has the default name of Go's HTTP client.
        ["GoCommand/", "Go-http-client/"].contains { headers.hasValue("User-Agent", startingWith: $0) }
            && !headers.contains(NodeHeaders.relay)
    }
}

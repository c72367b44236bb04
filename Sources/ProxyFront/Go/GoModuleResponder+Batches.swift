import GoModule
import GoProxyCore
import HTTPFront
import NIOCore
import Support
import Upstream

/// Answers a child node that reads ahead. Each file passes the checks of a request of its own.
extension GoModuleResponder {
    private typealias BatchEntry = (file: ModuleBatch.File, source: Response.Source?)

    /// Whether the current request is part of a batch. No client has requested its file, so a denial or a failure is
    /// not recorded.
    @TaskLocal static var isInBatch = false

    /// A file that takes longer is left out, so that it does not delay the others.
    private static let batchTimeout = Duration.seconds(2)

    func batch(of requests: [Request]) -> Answer {
        guard requests.count <= ModuleBatch.fileLimit else {
            return .now(.text(.badRequest, "a batch may have at most \(ModuleBatch.fileLimit) files"))
        }
        return .later {
            let entries = await self.entries(for: requests)
            guard let body = try? JSONCoding.encode(ModuleBatch(files: entries.map(\.file))) else {
                return GoResponses.problem(500, "internal error: failed to encode the batch")
            }
            let headers: Headers = [
                "Content-Type": ModuleBatch.contentType, "Cache-Control": "no-store",
                NodeHeaders.contentClass: "private",
            ]
            let sources = entries.compactMap(\.source)
            return Response(
                status: .ok, headers: headers, body: .array(body),
                servedFrom: sources.first { $0 != .local } ?? sources.first)
        }
    }

    private func entries(for requests: [Request]) async -> [BatchEntry] {
        let deadline = sources.pool.clock.now + Self.batchTimeout
        let results = requests.map { request -> OneShot<[BatchEntry]> in
            let result = OneShot<[BatchEntry]>()
            RequestChain.detached {
                result.fulfil(
                    await Self.$isInBatch.withValue(true) {
                        await self.entriesWithinLimit(request, until: deadline)
                    })
            }
            return result
        }
        var entries: [BatchEntry] = []
        var room = ModuleBatch.sizeLimit
        for result in results {
            let ready = try? await result.value(until: deadline, clock: sources.pool.clock)
            for entry in ready ?? [] where entry.file.encodedSize < room {
                entries.append(entry)
                room -= entry.file.encodedSize
            }
        }
        return entries
    }

    /// Fetches only while the upstream has room for it and the batch is still open, and otherwise uses the cache.
    private func entriesWithinLimit(_ request: Request, until deadline: ContinuousClock.Instant) async
        -> [BatchEntry]
    {
        guard !request.forbidsFetching else { return await fileAndLookup(request) }
        let limit = sources.readAheadLimit
        let entries = try? await limit.downloads.withPermit { () async -> [BatchEntry] in
            guard sources.pool.clock.now < deadline else { return [] }
            var request = request
            if limit.isSuspended(now: sources.pool.clock.now) {
                request.headers["Disable-Module-Fetch"] = "true"
            }
            return await fileAndLookup(request)
        }
        return entries ?? []
    }

    /// Returns a `.info`, or a `.mod` and its checksum lookup.
    private func fileAndLookup(_ request: Request) async -> [BatchEntry] {
        guard let parsed = try? GoRequest(parsing: request.target), let resource = try? GoResource(parsed),
            resource.isImmutable, resource.kind != .zip, let file = await entry(parsed, request)
        else { return [] }
        guard let module = resource.identity, sources.check.hasDatabase(module.path),
            let database = sumDatabases?.database(for: module.path)?.configuration.name,
            let lookup = await entry(.sumDB(name: database, .lookup(module)), request)
        else { return [file] }
        return [file, lookup]
    }

    private func entry(_ asked: GoRequest, _ request: Request) async -> BatchEntry? {
        var request = request
        request.target = "/\(asked.requestPath)"
        let response = await respond(to: request).response()
        let bytes: [UInt8]
        switch response.body {
        case .array(let array): bytes = array
        case .bytes(let buffer): bytes = Array(buffer.readableBytesView)
        case .none, .file: return nil
        case .stream(_, let producer):
            producer.cancelled()
            return nil
        }
        guard response.status == .ok, bytes.count <= ModuleBatch.fileSizeLimit else { return nil }
        let file = ModuleBatch.File(
            path: asked.requestPath, isPublic: response.headers[NodeHeaders.contentClass] == "public",
            content: Base64.encode(bytes))
        return (file, response.servedFrom)
    }
}

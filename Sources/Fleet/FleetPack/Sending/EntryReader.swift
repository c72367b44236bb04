import HTTPFront
import NIOCore
import OCI
import PullThrough
import Support
import Upstream

/// Requests resources from this node's own routes with the identity of a site, so that a pack has exactly what the site
/// could pull.
struct EntryReader: Sendable {
    /// An entry whose body may still be in a file.
    struct Result: Sendable {
        var entry: PackEntry
        var file: FileSlice?

        var frame: OutgoingFrame { OutgoingFrame(frame: .entry(entry), file: file) }

        /// Reads a small body, which is not worth a packet of its own.
        mutating func load(upTo limit: Int = 16 << 10) async throws {
            guard let slice = file, slice.count <= limit else { return }
            entry.body = try await FileBytes.read(slice)
            file = nil
        }
    }

    let routes: any Responder
    let caller: Request
    let list: PackList

    /// Returns nil if the site has to ask for the resource itself, because it is large or the request has failed.
    func get(_ resource: PackResource) async -> Result? {
        guard let response = await response(.get, resource) else { return nil }
        var result = Result(entry: Self.entry(resource, .whole(reason: ""), response))
        do {
            if case .file(let slice) = response.body {
                guard slice.count <= PackEntry.bodyLimit else { return nil }
                result.file = slice
                try await result.load()
            } else {
                result.entry.body = try await Self.bytes(of: response.body)
            }
        } catch { return nil }
        // A list with further pages is incomplete.
        if response.status == .ok { return response.headers["Link"] == nil ? result : nil }
        let refusal = UpstreamErrorResponse(
            upstream: "", status: response.status.code, retryAfter: response.headers["Retry-After"],
            body: result.entry.body)
        guard case .manifest(_, .tag) = resource, refusal.status == 404, !refusal.isTemporaryNotFound else {
            return nil
        }
        return Result(entry: Self.entry(resource, .notFound, response))
    }

    /// Returns an entry without a body, if the site may read the resource.
    /// - Parameter path: replaces the path of a module file by that of another version.
    func head(_ resource: PackResource, as kind: PackEntry.Kind, path: String? = nil) async -> PackEntry? {
        guard let response = await response(.head, resource, path: path) else { return nil }
        if case .stream(_, let producer) = response.body { producer.cancelled() }
        return response.status == .ok ? Self.entry(resource, kind, response) : nil
    }

    private func response(_ method: HTTPMethod, _ resource: PackResource, path: String? = nil) async
        -> Response?
    {
        var request = caller
        request.method = method
        request.query = nil
        request.body = nil
        request.upload = nil
        request.wantsReuse = false
        for name in ["Content-Length", "Content-Type", "Range", "If-None-Match", "Accept"] {
            request.headers.remove(name)
        }
        if case .moduleFile(let position) = resource {
            guard let file = list.file(at: position) else { return nil }
            request.target = "/" + (path ?? file.resource.path)
        } else {
            guard let repository = resource.image.flatMap(list.image)?.repository,
                let rest = resource.registryPath
            else { return nil }
            let isHost = ImageReference.isHost(repository.registry.text)
            request.target = "/v2/\(isHost ? "\(repository)" : repository.name.text)/\(rest)"
            if !isHost { request.query = "ns=\(repository.registry)" }
            request.headers.add("Accept", MediaType.manifests.joined(separator: ", "))
        }
        return await routes.respond(to: request).response()
    }

    private static func entry(_ resource: PackResource, _ kind: PackEntry.Kind, _ response: Response)
        -> PackEntry
    {
        var entry = PackEntry(resource: resource, kind: kind)
        entry.isPublic = response.headers[NodeHeaders.contentClass] == "public"
        entry.tagTime = response.headers[NodeHeaders.tagTime].flatMap { Int64($0) }
        // The type of everything else follows from its name.
        if case .manifest = resource, kind != .notFound, let type = response.headers["Content-Type"],
            type.utf8.count <= PackEntry.contentTypeLimit
        {
            entry.contentType = type
        }
        return entry
    }

    private struct TooLarge: Error {}

    private static func bytes(of body: Response.Body) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        switch body {
        case .none, .file: break
        case .array(let array): bytes = array
        case .bytes(let buffer): bytes = Array(buffer: buffer)
        case .stream(let length, let producer):
            var isWanted = length ?? 0 <= PackEntry.bodyLimit
            while isWanted, let part = try await producer.next() {
                isWanted = Int64(bytes.count) + part.byteCount <= PackEntry.bodyLimit && !Task.isCancelled
                guard isWanted else { break }
                switch part {
                case .bytes(let buffer): bytes += buffer.readableBytesView
                case .file(let slice): bytes += try await FileBytes.read(slice)
                }
            }
            guard isWanted else {
                producer.cancelled()
                throw TooLarge()
            }
        }
        guard bytes.count <= PackEntry.bodyLimit else { throw TooLarge() }
        return bytes
    }
}

import HTTPFront
import NIOCore
import PeerExchange
import Support

/// Serves tunneled requests from the peers that use this node as their parent, by the same rules as its HTTP
/// server. A peer with the cluster's private role may read all private content on this node.
package struct TunnelServer: Sendable {
    /// The headers that describe the framing of the whole response, and would be wrong for a part.
    private static let framing: Set = ["content-length", "content-range", "transfer-encoding", "connection"]

    private let responder: @Sendable (PeerIdentity) -> (any Responder)?
    private let secret: String

    /// - Parameters:
    ///   - secret: the token with which the node's own commands authenticate.
    ///   - responder: returns the current responder for a peer; nil if the node is stopping.
    package init(secret: String, responder: @escaping @Sendable (PeerIdentity) -> (any Responder)?) {
        (self.responder, self.secret) = (responder, secret)
    }

    package func answer(_ asked: TunneledRequest, for peer: PeerIdentity) async -> TunneledResponse {
        let parts = asked.target.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
        var headers = Headers()
        for field in asked.fields { headers.add(field.name, field.value) }
        headers["Authorization"] = peer.mayHavePrivate ? "Bearer \(secret)" : nil
        // A bounded range of a large body is fetched on its own. Keep the range open for a peer that reads to
        // the end, because it will request the next part shortly.
        let readsOn = headers["Range"]?.hasSuffix("-") ?? false
        let end = readsOn ? "" : "\(asked.offset + asked.count - 1)"
        headers["Range"] = asked.offset > 0 ? "bytes=\(asked.offset)-\(end)" : nil
        let request = Request(
            method: asked.isHead ? .head : .get, target: String(parts[0]),
            query: parts.count > 1 ? String(parts[1]) : nil, headers: headers, isSecure: true)
        guard let responder = self.responder(peer) else {
            return TunneledResponse(
                status: 503, fields: [], total: nil, body: Array("this node is stopping\n".utf8))
        }
        let response: Response
        switch responder.respond(to: request) {
        case .now(let given): response = given
        case .later(let make): response = await make()
        }
        var (status, total) = (response.status.code, response.headers["Content-Length"].flatMap { Int64($0) })
        var body: [UInt8] = []
        do {
            (body, total) = try await Self.body(response, asked, told: total)
            if status == 206 { status = 200 }
        } catch {
            // The bytes read so far are not a usable response.
            (status, body, total) = (
                502, Array("the parent failed to read the requested content: \(error)\n".utf8), nil
            )
        }
        let fields = response.headers.filter { !Self.framing.contains($0.name.lowercased()) }
        return TunneledResponse(
            status: status, fields: fields.map { .init($0.name, $0.value) }, total: total,
            body: asked.isHead ? [] : body)
    }

    private static func body(
        _ response: Response, _ asked: TunneledRequest, told: Int64?
    ) async throws -> ([UInt8], total: Int64?) {
        let (offset, count, isHead) = (asked.offset, Int(asked.count), asked.isHead)
        func part(_ all: some Collection<UInt8>) -> ([UInt8], Int64?) {
            (Array(all.dropFirst(Int(clamping: offset)).prefix(count)), Int64(all.count))
        }
        switch response.body {
        case .none: return ([], told)
        case .array(let bytes): return part(bytes)
        case .bytes(let buffer): return part(buffer.readableBytesView)
        case .file(let slice):
            if isHead { return ([], slice.count) }
            let start = min(slice.range.lowerBound + offset, slice.range.upperBound)
            let end = min(start + asked.count, slice.range.upperBound)
            return (try await FileBytes.read(FileSlice(file: slice.file, range: start..<end)), slice.count)
        case .stream(let length, let producer):
            if isHead {
                producer.cancelled()
                return ([], length ?? told)
            }
            let isPart = response.status.code == 206
            let whole = response.headers["Content-Range"]?.split(separator: "/").last.flatMap { Int64($0) }
            let bytes = try await read(producer, count, skipping: isPart ? 0 : offset)
            return (bytes, isPart ? whole : length ?? told)
        }
    }

    private static func read(_ producer: any BodyProducer, _ count: Int, skipping offset: Int64) async throws
        -> [UInt8]
    {
        (producer as? DownloadReader)?.expect(offset + Int64(count))
        var (bytes, left) = ([UInt8](), offset)
        while bytes.count < count {
            guard let part = try await producer.next() else { return bytes }
            let skipped = min(left, part.byteCount)
            let length = min(part.byteCount - skipped, Int64(count - bytes.count))
            left -= skipped
            if length == 0 { continue }
            switch part {
            case .bytes(let buffer):
                bytes += buffer.readableBytesView.dropFirst(Int(skipped)).prefix(Int(length))
            case .file(let slice):
                // The slice may cover everything received of a large body, so read only the needed bytes.
                let start = slice.range.lowerBound + skipped
                bytes += try await FileBytes.read(FileSlice(file: slice.file, range: start..<start + length))
            }
        }
        if let reader = producer as? DownloadReader { reader.pause() } else { producer.cancelled() }
        return bytes
    }
}

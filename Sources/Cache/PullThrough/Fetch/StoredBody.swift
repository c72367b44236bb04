import ChunkStore
import HTTPFront
import NIOCore
import Support
import Synchronization

/// Builds the response for a stored blob, in any of its storage forms.
public enum StoredBody {
    public static func response(_ object: StoredObject, headers: Headers, request: Request) -> Response {
        switch object.body {
        case .bytes(let bytes):
            return Response(status: .ok, headers: headers, body: .array(bytes), servedFrom: .local)
        case .file(let file):
            if let comparison = object.comparison {
                return streamed(size: object.size, headers: headers, request: request, source: .local) {
                    RefetchableBody(object, range: $0) { UnverifiedBody(object, file, comparison, range: $0) }
                }
            }
            return Response(
                status: .ok, headers: headers, body: .file(FileSlice(file: file, range: 0..<object.size)),
                servedFrom: .local)
        case .recipe(let reader):
            return streamed(size: object.size, headers: headers, request: request, source: .local) {
                RefetchableBody(object, range: $0) { RecipeBody(reader, range: $0) }
            }
        }
    }

    /// Returns a response with a streamed body, or with the requested ranges of it.
    /// - Parameter bring: starts fetching missing bytes, without waiting for them.
    static func streamed(
        size: Int64?, headers: Headers, request: Request, source: Response.Source,
        bring: (@Sendable (Range<Int64>) -> Void)? = nil,
        body: (Range<Int64>?) -> any BodyProducer
    ) -> Response {
        var headers = headers
        guard let size else {
            return Response(
                status: .ok, headers: headers, body: .stream(length: nil, body(nil)), servedFrom: source)
        }
        headers["Accept-Ranges"] = "bytes"
        if let wanted = wantedRange(request, headers: headers) {
            switch wanted.resolve(length: size) {
            case .ranges(let ranges) where ranges.count == 1:
                let range = ranges[0]
                headers["Content-Range"] = "bytes \(range.lowerBound)-\(range.upperBound - 1)/\(size)"
                return Response(
                    status: .partialContent, headers: headers,
                    body: .stream(length: range.upperBound - range.lowerBound, body(range)),
                    servedFrom: source)
            case .unsatisfiable:
                var refusal = Response.text(
                    .rangeNotSatisfiable, "the requested range is not satisfiable: the body has \(size) bytes"
                )
                refusal.headers["Content-Range"] = "bytes */\(size)"
                return refusal
            case .ranges(let ranges):
                let several = RangesBody(
                    ranges, total: size, contentType: headers["Content-Type"], bring: bring, body: body)
                headers["Content-Type"] = several.contentType
                return Response(
                    status: .partialContent, headers: headers,
                    body: .stream(length: several.length, several), servedFrom: source)
            case .whole: break
            }
        }
        return Response(
            status: .ok, headers: headers, body: .stream(length: size, body(nil)), servedFrom: source)
    }

    /// Returns the ranges of a GET request, if its `If-Range` condition holds.
    static func wantedRange(_ request: Request, headers: Headers) -> RangeRequest? {
        guard request.method == .get, let text = request.headers["Range"],
            Conditions.rangeApplies(request: request.headers, answer: headers)
        else { return nil }
        return RangeRequest(text)
    }
}

/// A deduplicated blob that is rebuilt as it is read.
final class RecipeBody: BodyProducer {
    private static let block: Int64 = 256 * 1024

    private let reader: any RecipeReader
    private let end: Int64
    private let position: Mutex<Int64>

    init(_ reader: any RecipeReader, range: Range<Int64>) {
        self.reader = reader
        end = range.upperBound
        position = Mutex(range.lowerBound)
    }

    func next() async throws -> BodyPart? {
        let start = position.withLock { $0 }
        guard start < end else { return nil }
        let bytes = try await reader.read(start..<min(end, start + Self.block))
        position.withLock { $0 = start + Int64(bytes.count) }
        return .bytes(ByteBuffer(bytes: bytes))
    }

    func cancelled() {}
}

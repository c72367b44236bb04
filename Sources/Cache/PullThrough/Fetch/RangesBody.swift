import HTTPFront
import NIOCore
import Support
import Synchronization

/// A multipart response body with several ranges of a streamed body (RFC 9110, section 14.6).
final class RangesBody: BodyProducer {
    private struct State {
        /// The pieces left to send, in reverse order.
        var pieces: [Piece]
        /// The number of ranges started.
        var begun = 0
        /// The spans left to fetch, in reverse order, each with the index of its first range.
        var spans: [(range: Range<Int64>, first: Int)]
    }

    private enum Piece {
        case text(String)
        case body(any BodyProducer)
    }

    /// Ranges separated by less than this are fetched together, because another request costs as much.
    private static let gap: Int64 = 64 << 10
    /// The number of ranges to prefetch ahead of the client.
    private static let ahead = 4

    let contentType: String
    /// The length in bytes, including the multipart framing.
    let length: Int64
    private let state: Mutex<State>
    private let bring: (@Sendable (Range<Int64>) -> Void)?

    /// - Parameters:
    ///   - total: the length of the whole body.
    ///   - contentType: the content type of the whole body.
    ///   - bring: starts fetching missing bytes, without waiting for them.
    init(
        _ ranges: [Range<Int64>], total: Int64, contentType: String?,
        bring: (@Sendable (Range<Int64>) -> Void)?, body: (Range<Int64>) -> any BodyProducer
    ) {
        // The boundary must not occur in the body.
        let boundary = Hex.encode((0..<16).map { _ in UInt8.random(in: 0...255) })
        var (pieces, length) = ([Piece](), Int64(0))
        for range in ranges {
            let head = Multipart.head(
                of: range, total: total, contentType: contentType, boundary: boundary,
                isFirst: pieces.isEmpty)
            pieces += [.text(head), .body(body(range))]
            length += Int64(head.utf8.count) + range.upperBound - range.lowerBound
        }
        let end = Multipart.end(boundary)
        pieces.append(.text(end))
        self.contentType = Multipart.contentType(boundary)
        self.length = length + Int64(end.utf8.count)
        self.bring = bring
        state = Mutex(State(pieces: pieces.reversed(), spans: Self.spans(ranges).reversed()))
    }

    private static func spans(_ ranges: [Range<Int64>]) -> [(range: Range<Int64>, first: Int)] {
        ranges.enumerated().reduce(into: []) { spans, next in
            let range = next.element
            if let last = spans.last?.range, range.lowerBound >= last.lowerBound,
                range.lowerBound <= last.upperBound + gap
            {
                spans[spans.count - 1].range = last.lowerBound..<max(last.upperBound, range.upperBound)
            } else {
                spans.append((range, next.offset))
            }
        }
    }

    func next() async throws -> BodyPart? {
        while true {
            let (piece, due) = state.withLock { state in
                var due: [Range<Int64>] = []
                while let span = state.spans.last, span.first < state.begun + Self.ahead {
                    due.append(span.range)
                    state.spans.removeLast()
                }
                return (state.pieces.last, due)
            }
            if let bring { for span in due { bring(span) } }
            switch piece {
            case nil: return nil
            case .text(let text):
                state.withLock { state in
                    _ = state.pieces.popLast()
                    state.begun += 1
                }
                return .bytes(ByteBuffer(string: text))
            case .body(let body):
                if let part = try await body.next() { return part }
                state.withLock { _ = $0.pieces.popLast() }
            }
        }
    }

    func cancelled() {
        let left = state.withLock { exchange(&$0.pieces, with: []) }
        for case .body(let body) in left { body.cancelled() }
    }
}

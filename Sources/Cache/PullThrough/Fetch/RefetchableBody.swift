import ChunkStore
import HTTPFront
import NIOCore
import Support
import Synchronization

/// A cached body that survives corruption. If its bytes turn out to be lost, the request is handled again,
/// and the body continues from the new response, provided that the bytes already sent match it.
final class RefetchableBody: BodyProducer {
    private struct State {
        var body: any BodyProducer
        /// The offset of the next part.
        var position: Int64
        /// Handles the request again. Nil once it has been used.
        var answerAgain: (@Sendable () async -> Response)?
    }

    struct Differs: Error, CustomStringConvertible {
        var description: String { "the content changed during the response" }
    }

    private let object: StoredObject
    private let range: Range<Int64>
    private let state: Mutex<State>

    /// - Parameters:
    ///   - range: the requested range; nil for the whole body.
    ///   - body: creates the producer for a range.
    init(_ object: StoredObject, range: Range<Int64>?, _ body: (Range<Int64>) -> any BodyProducer) {
        self.object = object
        self.range = range ?? 0..<object.size
        state = Mutex(State(body: body(self.range), position: self.range.lowerBound))
    }

    /// Sets the function that handles the same request again.
    fileprivate func renew(by answer: @escaping @Sendable () async -> Response) {
        state.withLock { $0.answerAgain = answer }
    }

    func next() async throws -> BodyPart? {
        let body = state.withLock { $0.body }
        do {
            let part = try await body.next()
            state.withLock { $0.position += part?.byteCount ?? 0 }
            return part
        } catch {
            let answer = state.withLock { $0.answerAgain.take() }
            guard let answer, !Task.isCancelled else { throw error }
            return try await proceed(with: await answer())
        }
    }

    func cancelled() { state.withLock { $0.body }.cancelled() }

    private func proceed(with answer: Response) async throws -> BodyPart? {
        let body: any BodyProducer
        switch answer.body {
        case .file(let slice) where slice.count == object.size:
            body = OnePart(.file(FileSlice(file: slice.file, range: range)))
        case .stream(let length, let made) where length == Int64(range.count): body = made
        default: throw Differs()
        }
        state.withLock { $0.body = body }
        let position = state.withLock { $0.position }
        var offset = range.lowerBound
        while offset < position {
            guard let part = try await body.next() else { throw Differs() }
            let common = offset..<min(position, offset + part.byteCount)
            guard try await isSame(part, common) else {
                body.cancelled()
                throw Differs()
            }
            offset = common.upperBound
            if let rest = part.dropping(Int64(common.count)) { return rest }
        }
        return try await body.next()
    }

    /// Returns whether `part` starts with the bytes already sent.
    private func isSame(_ part: BodyPart, _ sent: Range<Int64>) async throws -> Bool {
        for start in stride(from: sent.lowerBound, to: sent.upperBound, by: 1 << 20) {
            let block = start..<min(sent.upperBound, start + 1 << 20)
            let offset = start - sent.lowerBound
            let new = try await part.bytes(offset..<offset + Int64(block.count))
            guard try await object.read(block) == new else { return false }
        }
        return true
    }
}

/// A body that consists of a single part.
private final class OnePart: BodyProducer {
    private let part: Mutex<BodyPart?>

    init(_ part: BodyPart) { self.part = Mutex(part) }

    func next() async throws -> BodyPart? { part.withLock { $0.take() } }
    func cancelled() {}
}

extension BodyPart {
    /// - Parameter range: relative to the start of the part, and within its bounds.
    func bytes(_ range: Range<Int64>) async throws -> [UInt8] {
        switch self {
        case .bytes(let buffer):
            return buffer.getBytes(at: buffer.readerIndex + Int(range.lowerBound), length: range.count) ?? []
        case .file(let slice):
            let start = slice.range.lowerBound
            return try await FileBytes.read(
                FileSlice(file: slice.file, range: start + range.lowerBound..<start + range.upperBound))
        }
    }

    /// Returns the part without its first `count` bytes, or nil if nothing remains.
    fileprivate func dropping(_ count: Int64) -> BodyPart? {
        guard count < byteCount else { return nil }
        switch self {
        case .bytes(var buffer):
            buffer.moveReaderIndex(forwardBy: Int(count))
            return .bytes(buffer)
        case .file(let slice):
            let rest = slice.range.lowerBound + count..<slice.range.upperBound
            return .file(FileSlice(file: slice.file, range: rest))
        }
    }
}

extension Response {
    /// Returns the result of `answer`, which is called again if a cached body turns out to be corrupt while
    /// it is sent.
    package static func renewable(_ answer: @escaping @Sendable () async -> Response) async -> Response {
        let response = await answer()
        if case .stream(_, let body as RefetchableBody) = response.body { body.renew(by: answer) }
        return response
    }
}

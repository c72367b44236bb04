import HTTPFront
import NIOCore
import OperatorAPI

/// Runs an admin operation and streams its progress lines, followed by its result, as a response body.
struct AdminOperation: BodyProducer {
    /// Reports its progress, and returns the line with its result.
    typealias Work = @Sendable (@escaping ProgressSink) async throws -> [UInt8]

    private let lines: AsyncStream<[UInt8]>
    private let task: Task<Void, Never>

    init(_ work: @escaping Work) {
        // A caller that reads slowly loses older progress, never the result.
        let (lines, continuation) = AsyncStream<[UInt8]>.makeStream(
            bufferingPolicy: .bufferingNewest(16))
        self.lines = lines
        task = Task {
            do { continuation.yield(try await work { continuation.yield($0) }) } catch {
                if let line = try? AdminProtocol.encode(AdminEvent(error)) { continuation.yield(line) }
            }
            continuation.finish()
        }
    }

    func next() async throws -> BodyPart? {
        var iterator = lines.makeAsyncIterator()
        guard let line = await iterator.next() else { return nil }
        return .bytes(ByteBuffer(bytes: line))
    }

    func cancelled() { task.cancel() }
}

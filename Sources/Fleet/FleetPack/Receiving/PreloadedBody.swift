import NIOCore
import Synchronization
import Upstream

/// The body of a response whose bytes are produced on this node, starting with the first read.
final class PreloadedBody: UpstreamBody {
    typealias Producer = @Sendable (_ write: @Sendable ([UInt8]) async throws -> Void) async throws -> Void

    private let queue = BoundedQueue<[UInt8]>()
    private let state: Mutex<(producer: Producer?, task: Task<Void, Never>?, received: Int64)>
    private let upstream: String

    init(from upstream: String, _ producer: @escaping Producer) {
        self.upstream = upstream
        state = Mutex((producer, nil, 0))
    }

    deinit { cancel() }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        let isStarted = state.withLock { [queue] state in
            if let producer = state.producer.take() {
                state.task = queue.start {
                    try await producer { if !$0.isEmpty { try await queue.send([$0]) } }
                }
            }
            return state.task != nil
        }
        guard isStarted else { throw .cancelled }
        do {
            guard case .element(let bytes) = try await queue.receive() else { return nil }
            state.withLock { $0.received += Int64(bytes.count) }
            return ByteBuffer(bytes: bytes)
        } catch is CancellationError {
            throw .cancelled
        } catch {
            // The download then resumes at the parent.
            throw .cutShort(upstream: upstream, received: state.withLock { $0.received }, expected: nil)
        }
    }

    func cancel() {
        state.withLock { state in
            state.producer = nil
            return state.task
        }?.cancel()
    }
}

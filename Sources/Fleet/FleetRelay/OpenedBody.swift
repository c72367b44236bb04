import NIOCore
import Support
import Synchronization
import Upstream

/// Decrypts a `SealedResponse` as it arrives.
final class OpenedBody: UpstreamBody {
    private struct State {
        var reader: SealedResponse.Reader
        var received: Int64 = 0
        var limit: Int64 = 0
    }

    private let sealed: any UpstreamBody
    private let relay: String
    private let state: Mutex<State>

    init(_ sealed: any UpstreamBody, secret: [UInt8], from relay: String) {
        self.sealed = sealed
        self.relay = relay
        state = Mutex(State(reader: SealedResponse.Reader(secret: secret)))
    }

    func readStatus() async throws(UpstreamFailure) -> Int {
        guard case .status(let status) = try await nextFrame() else { throw unusable("it has no status") }
        return status
    }

    func limit(to byteCount: Int64) { state.withLock { $0.limit = byteCount } }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        guard case .part(let bytes) = try await nextFrame() else {
            // Only a body that is read to its end leaves the connection open for the next request.
            _ = try? await sealed.next()
            return nil
        }
        let (received, limit) = state.withLock { state in
            state.received += Int64(bytes.count)
            return (state.received, state.limit)
        }
        guard received <= limit else { throw .tooLong(upstream: relay, limit: limit) }
        return ByteBuffer(bytes: bytes)
    }

    func cancel() { sealed.cancel() }

    private func nextFrame() async throws(UpstreamFailure) -> SealedResponse.Reader.Frame {
        while true {
            do {
                if let frame = try state.withLock({ try $0.reader.next() }) { return frame }
            } catch {
                throw unusable("\(error)")
            }
            guard let part = try await sealed.next() else {
                throw .cutShort(upstream: relay, received: state.withLock { $0.received }, expected: nil)
            }
            state.withLock { $0.reader.append(part.readableBytesView) }
        }
    }

    private func unusable(_ reason: String) -> UpstreamFailure {
        .unusable(upstream: relay, reason: "it is not the head office's response: \(reason)")
    }
}

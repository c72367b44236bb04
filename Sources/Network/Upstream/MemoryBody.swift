import NIOCore
import Synchronization

/// A response body in memory.
package final class MemoryBody: UpstreamBody {
    private let rest: Mutex<[UInt8]>

    package init(_ bytes: [UInt8]) { rest = Mutex(bytes) }

    package func next() async throws(UpstreamFailure) -> ByteBuffer? {
        let bytes = rest.withLock { exchange(&$0, with: []) }
        return bytes.isEmpty ? nil : ByteBuffer(bytes: bytes)
    }

    package func cancel() { rest.withLock { $0 = [] } }
}

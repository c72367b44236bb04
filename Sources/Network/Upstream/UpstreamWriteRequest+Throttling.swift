import Bandwidth
import NIOCore
import Synchronization

extension UpstreamWriteRequest {
    /// The timeout of a throttled request assumes that this many uploads share the rate.
    private static let concurrentUploads: Int64 = 16

    /// Returns the request with a body that is sent no faster than the bandwidth limit allows.
    func throttled(by bandwidth: BandwidthLimiter) -> UpstreamWriteRequest {
        let rate = bandwidth.rate
        let source: UpstreamRequestBody
        switch body {
        case .none: return self
        case .bytes(let bytes):
            guard rate > 0, !bytes.isEmpty else { return self }
            source = UpstreamRequestBody {
                let rest = Mutex<ByteBuffer?>(ByteBuffer(bytes: bytes))
                return { rest.withLock { $0.take() } }
            }
        // A scheduled limit may begin during a long upload.
        case .parts(let parts, _): source = parts
        }
        var request = self
        request.body = .parts(source.throttled(by: bandwidth), length: length)
        if rate > 0 { request.throttlingSeconds = length * Self.concurrentUploads / rate }
        return request
    }
}

extension UpstreamRequestBody {
    fileprivate func throttled(by bandwidth: BandwidthLimiter) -> UpstreamRequestBody {
        UpstreamRequestBody {
            let next = begin()
            let unsent = Mutex(ByteBuffer())
            return {
                var buffer = unsent.withLock { $0 }
                if buffer.readableBytes == 0 {
                    guard let part = try await next() else { return nil }
                    buffer = part
                }
                let count = try await bandwidth.waitToSend(upTo: buffer.readableBytes)
                let part = buffer.readSlice(length: count)
                unsent.withLock { [buffer] in $0 = buffer }
                return part
            }
        }
    }
}

import CDeflate
import NIOCore
import Synchronization

/// Decompresses a gzip-encoded body while it arrives.
final class InflatedBody: UpstreamBody {
    final class Inflater {
        let state = UnsafeMutablePointer<inflate_state>.allocate(capacity: 1)
        var input = ByteBuffer()
        var total: Int64 = 0

        init() {
            isal_inflate_init(state)
            state.pointee.crc_flag = UInt32(ISAL_GZIP)
        }

        deinit { state.deallocate() }

        var isFinished: Bool { state.pointee.block_state == ISAL_BLOCK_FINISH }

        /// Returns nil if the input is corrupt, and an empty buffer if more is needed.
        func step(limit: Int = 256 << 10) -> ByteBuffer? {
            var (output, result) = (ByteBuffer(), ISAL_DECOMP_OK)
            let state = state
            input.readWithUnsafeReadableBytes { source in
                output.writeWithUnsafeMutableBytes(minimumWritableBytes: limit) { room in
                    state.pointee.next_in = UnsafeMutablePointer(
                        mutating: source.baseAddress?.assumingMemoryBound(to: UInt8.self))
                    state.pointee.next_out = room.baseAddress?.assumingMemoryBound(to: UInt8.self)
                    (state.pointee.avail_in, state.pointee.avail_out) = (
                        UInt32(source.count), UInt32(limit)
                    )
                    result = isal_inflate(state)
                    return limit - Int(state.pointee.avail_out)
                }
                return source.count - Int(state.pointee.avail_in)
            }
            total += Int64(output.readableBytes)
            return result == ISAL_DECOMP_OK ? output : nil
        }
    }

    private let inflater = Mutex(Inflater())
    private let body: any UpstreamBody
    private let limit: Int64
    private let upstream: String

    init(_ body: any UpstreamBody, limit: Int64, upstream: String) {
        (self.body, self.limit, self.upstream) = (body, limit, upstream)
    }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        while true {
            let (output, isFinished, total) = inflater.withLock {
                ($0.isFinished ? ByteBuffer() : $0.step(), $0.isFinished, $0.total)
            }
            guard let output, total <= limit else {
                body.cancel()
                throw .unusable(
                    upstream: upstream, reason: "the gzip-encoded body is corrupt or exceeds \(limit) bytes")
            }
            if output.readableBytes > 0 { return output }
            let part = try await body.next()
            if isFinished, part == nil { return nil }
            guard let part, !isFinished else {
                body.cancel()
                throw .unusable(upstream: upstream, reason: "the gzip-encoded body has the wrong length")
            }
            inflater.withLock {
                $0.input.discardReadBytes()
                $0.input.writeImmutableBuffer(part)
            }
        }
    }

    func cancel() { body.cancel() }
}

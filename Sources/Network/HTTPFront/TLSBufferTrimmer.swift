import Glibc
import NIOCore

/// Returns the unused pages of a TLS handler's buffer to the kernel, and then removes itself from the pipeline.
///
/// swift-nio-ssl allocates 48 KiB for each connection, of which a long poll uses a few hundred bytes. Memory that the
/// allocator has used before is resident, so these buffers would be half of the memory of a large head office.
enum TLSBufferTrimmer {
    /// Belongs behind the TLS handler, where it sees the buffer for decrypted data.
    final class Inbound: ChannelInboundHandler, RemovableChannelHandler {
        typealias InboundIn = ByteBuffer

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            trim(unwrapInboundIn(data))
            context.fireChannelRead(data)
            context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        }
    }

    /// Belongs in front of the TLS handler, where it sees the buffer for encrypted data.
    final class Outbound: ChannelOutboundHandler, RemovableChannelHandler {
        typealias OutboundIn = ByteBuffer

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            trim(unwrapOutboundIn(data))
            context.write(data, promise: promise)
        }

        func flush(context: ChannelHandlerContext) {
            context.flush()
            context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        }
    }

    /// Discards the whole pages behind the buffer's content.
    static func trim(_ buffer: ByteBuffer) {
        let page = Int(getpagesize())
        buffer.withVeryUnsafeBytes { storage in
            let base = Int(bitPattern: storage.baseAddress)
            let start = (base + buffer.writerIndex + page - 1) / page * page
            let end = (base + storage.count) / page * page
            if start < end { madvise(UnsafeMutableRawPointer(bitPattern: start), end - start, MADV_DONTNEED) }
        }
    }
}

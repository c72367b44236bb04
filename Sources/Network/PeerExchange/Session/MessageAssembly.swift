package import NIOCore

/// Reassembles interleaved messages from their fragments in bounded memory.
package struct MessageAssembly: Sendable {
    package struct TooLarge: Error {}

    /// The maximum number of incomplete messages, and their maximum total size in bytes.
    private static let messageLimit = 256
    private static let byteLimit = 32 << 20

    private var messages: [UInt32: ByteBuffer] = [:]
    private var byteCount = 0

    package init() {}

    /// - Returns: the message, once its last fragment has arrived.
    /// - Throws: if one message, or all of them together, exceed the limit. The connection must then be
    ///   closed.
    package mutating func add(_ fragment: FrameCodec.Fragment) throws(TooLarge) -> ByteBuffer? {
        var bytes = fragment.bytes
        byteCount += bytes.readableBytes
        if messages[fragment.call] == nil {
            messages[fragment.call] = bytes
        } else {
            messages[fragment.call]?.writeBuffer(&bytes)
        }
        let limit = fragment.isReply ? PeerReply.byteLimit : PeerRequest.byteLimit
        guard messages[fragment.call]?.readableBytes ?? 0 <= limit, byteCount <= Self.byteLimit,
            messages.count <= Self.messageLimit
        else { throw TooLarge() }
        guard fragment.isLast, let whole = messages.removeValue(forKey: fragment.call) else { return nil }
        byteCount -= whole.readableBytes
        return whole
    }
}

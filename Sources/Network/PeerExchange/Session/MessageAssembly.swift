internal import NIOCore

/// Reassembles interleaved messages from their fragments in bounded memory.
package struct MessageAssembly: Sendable {
    package struct TooLarge: Error {}

    /// The maximum number of incomplete messages, and their maximum total size in bytes.
    private static let messageLimit = 256
    private static let byteLimit = 32 << 20

    private var messages: [UInt32: SessionMessage] = [:]
    private var byteCount = 0

    package init() {}

    /// - Parameter expected: the size of the content that was requested, if it is known.
    /// - Returns: the message, once its last fragment has arrived.
    /// - Throws: if one message, or all of them together, exceed the limit. The connection must then be
    ///   closed.
    package mutating func add(_ fragment: FrameCodec.Fragment, expected: Int = 0) throws(TooLarge)
        -> SessionMessage?
    {
        var message =
            messages.removeValue(forKey: fragment.call)
            ?? SessionMessage(call: fragment.call, isReply: fragment.isReply)
        let limit = message.isReply ? PeerReply.byteLimit : PeerRequest.byteLimit
        byteCount += fragment.bytes.readableBytes
        guard message.count + fragment.bytes.readableBytes <= limit, byteCount <= Self.byteLimit,
            messages.count < Self.messageLimit
        else { throw TooLarge() }
        if message.count == 0, !fragment.isLast { message.reserveContent(min(expected, limit)) }
        message.append(fragment.bytes)
        guard fragment.isLast else {
            messages[fragment.call] = message
            return nil
        }
        byteCount -= message.count
        return message
    }
}

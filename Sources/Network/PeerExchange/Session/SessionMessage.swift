internal import NIOCore
package import Support

/// A request or a reply. Its first byte is kept apart from the rest, so that the content of a reply is not copied to
/// add or remove the byte that gives its kind.
package struct SessionMessage: Sendable {
    package let call: UInt32
    package let isReply: Bool
    /// Nil if the message is empty.
    private var first: UInt8?
    private var rest: [UInt8]

    package init(_ bytes: [UInt8] = [], call: UInt32, isReply: Bool) {
        self.call = call
        self.isReply = isReply
        first = bytes.first
        rest = Array(bytes.dropFirst())
    }

    package init(_ reply: PeerReply, call: UInt32) {
        guard case .ok(let content) = reply else {
            self.init(reply.encoded, call: call, isReply: true)
            return
        }
        self.init([PeerReply.okKind], call: call, isReply: true)
        rest = content
    }

    package var count: Int { first == nil ? 0 : 1 + rest.count }
    package var bytes: [UInt8] { first.map { [$0] + rest } ?? [] }

    package func reply() throws(WireError) -> PeerReply {
        first == PeerReply.okKind ? .ok(rest) : try PeerReply(parsing: bytes)
    }

    mutating func reserveContent(_ count: Int) { rest.reserveCapacity(count) }

    mutating func append(_ fragment: ByteBuffer) {
        var fragment = fragment
        if first == nil { first = fragment.readInteger() }
        fragment.withUnsafeReadableBytes { rest.append(contentsOf: $0.bindMemory(to: UInt8.self)) }
    }

    /// Appends a range of the message's bytes to `buffer`.
    func write(_ range: Range<Int>, to buffer: inout ByteBuffer) {
        guard let first, !range.isEmpty else { return }
        if range.lowerBound == 0 { buffer.writeInteger(first) }
        let part = max(0, range.lowerBound - 1)..<range.upperBound - 1
        rest.withUnsafeBytes { _ = buffer.writeBytes(UnsafeRawBufferPointer(rebasing: $0[part])) }
    }
}

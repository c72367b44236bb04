import HTTPFront
import NIOCore

/// The parser's output for all bytes of a connection, used to compare different splits of the same input.
struct RequestTrace: Equatable, Sendable {
    var heads: [RequestHead] = []
    /// The received part of each request body.
    var bodies: [[UInt8]] = []
    /// How many bodies were complete.
    var ends = 0
    var rejection: RequestRejection?
    /// The number of bytes left unparsed, waiting for more input.
    var unread = 0

    /// Parses `bytes` in pieces that end at `cuts`. Cuts that are out of range or out of order are ignored.
    init(
        _ bytes: some Collection<UInt8>, cuts: some Sequence<Int> = [],
        limits: RequestParser.Limits = RequestParser.Limits()
    ) {
        var parser = RequestParser(limits: limits)
        var buffer = ByteBuffer()
        var rest = bytes[...]
        var position = 0
        for cut in Array(cuts) + [bytes.count] where cut >= position && cut <= bytes.count {
            buffer.writeBytes(rest.prefix(cut - position))
            rest = rest.dropFirst(cut - position)
            position = cut
            do throws(RequestRejection) {
                while let event = try parser.next(&buffer) { record(event) }
            } catch {
                rejection = error
                return
            }
        }
        unread = buffer.readableBytes
    }

    private mutating func record(_ event: RequestParser.Event) {
        switch event {
        case .head(let head):
            heads.append(head)
            if head.body != .none { bodies.append([]) }
        case .body(let part): bodies[bodies.count - 1].append(contentsOf: part.readableBytesView)
        case .end: ends += 1
        }
    }
}

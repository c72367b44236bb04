import HTTPFront
import NIOCore
import Support

/// Follows the bytes of the node's response to a GET request, to learn its status and its end.
struct NodeResponse {
    /// Header fields and bodies have the same syntax in both directions, so `RequestParser` reads them after this line.
    private static let requestLine = "PUT / HTTP/1.1\r\nHost: node\r\n"
    private static let statusPrefix = "HTTP/1.1 "

    let status: Int
    /// The bytes that have arrived and have not been passed on.
    var unsent: [UInt8]
    private(set) var isComplete = false
    /// Whether the node accepts another request on the connection.
    private(set) var keepsAlive = false
    private var parser: RequestParser
    private var unparsed = ByteBuffer()

    /// Returns nil if the head is malformed.
    init?(head: [UInt8]) {
        guard head.starts(with: Self.statusPrefix.utf8),
            let lineEnd = head.firstIndex(of: UInt8(ascii: "\n")),
            let status = Int(
                String(decoding: head.dropFirst(Self.statusPrefix.utf8.count).prefix(3), as: UTF8.self))
        else { return nil }
        var limits = RequestParser.Limits()
        limits.isUpload = { _, _ in true }
        parser = RequestParser(limits: limits)
        self.status = status
        unsent = head
        guard parse(Array(Self.requestLine.utf8) + head[(lineEnd + 1)...]) else { return nil }
    }

    /// Whether go would have tried its next proxy after a bar, but stops after a comma.
    var isFailure: Bool { status >= 400 && status != 404 && status != 410 }

    /// - Returns: false if the body is malformed.
    mutating func append(_ bytes: [UInt8]) -> Bool {
        unsent += bytes
        return parse(bytes)
    }

    private mutating func parse(_ bytes: [UInt8]) -> Bool {
        unparsed.discardReadBytes()
        unparsed.writeBytes(bytes)
        do {
            while !isComplete, let event = try parser.next(&unparsed) {
                switch event {
                case .head(let head):
                    keepsAlive = head.keepAlive
                    isComplete = head.body == .none || status == 304
                case .body: break
                case .end: isComplete = true
                }
            }
            return true
        } catch {
            return false
        }
    }
}

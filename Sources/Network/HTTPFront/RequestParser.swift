import Glibc
import NIOCore

/// A strict incremental parser for HTTP/1.x requests (RFC 9112). It is a pure value that performs no I/O.
///
/// The result depends only on the bytes, never on how they were split. Lines must end in CRLF. To prevent
/// request smuggling, the parser rejects a lone CR or LF, folded lines, repeated or ambiguous framing, and
/// anything else that two parsers could interpret differently.
package struct RequestParser: Sendable {
    package struct Limits: Sendable {
        /// The maximum length of the request line in bytes. Exceeding it returns 414.
        package var requestLine = 16 << 10
        /// The maximum total size in bytes of the header lines, and of the trailers. Exceeding it returns
        /// 431.
        package var headerBytes = 32 << 10
        /// The maximum number of header lines. Exceeding it returns 431.
        package var headerLines = 100
        /// The maximum body size in bytes. Exceeding it returns 413.
        package var body: Int64 = 64 << 10
        /// Returns whether the body of a request is streamed, in which case its length is unlimited.
        package var isUpload: @Sendable (HTTPMethod, _ target: String) -> Bool = { _, _ in false }

        package init() {}
    }

    package enum Event: Sendable, Equatable {
        /// A request without a body is complete with its head.
        case head(RequestHead)
        /// A part of the body.
        case body(ByteBuffer)
        /// The end of a body.
        case end
    }

    private enum State {
        case requestLine
        case fields
        case body(BodyParser)
        case failed(RequestRejection)
    }

    let limits: Limits
    /// The port on which requests arrive. If nil, all absolute-form targets are rejected.
    package var port: Int?
    private var state = State.requestLine
    /// The partially parsed head. It is stored outside `state` so that it can be mutated in place.
    private var requestLine: RequestLine?
    private var section = FieldSection()
    /// These three offsets are relative to the buffer's reader index, because the head is consumed only as a
    /// whole.
    private var lineStart = 0
    private var searched = 0
    private var fieldsStart = 0
    /// The header lines of the previous request. Clients usually repeat them.
    private(set) var previous: HeaderLines?

    package init(limits: Limits = Limits()) {
        self.limits = limits
    }

    /// Consumes and returns the next event in `buffer`, or returns nil if more bytes are needed. Pass the
    /// same buffer to the next call, with new bytes appended.
    ///
    /// - Throws: The reason why the request is invalid. All later calls throw the same error.
    package mutating func next(_ buffer: inout ByteBuffer) throws(RequestRejection) -> Event? {
        switch state {
        case .failed(let rejection): throw rejection
        case .requestLine, .fields:
            do throws(RequestRejection) {
                guard let (head, length) = try parseHead(buffer) else { return nil }
                buffer.moveReaderIndex(forwardBy: length)
                lineStart = 0
                searched = 0
                guard head.body != .none else {
                    state = .requestLine
                    return .head(head)
                }
                return .head(try beginBody(of: head))
            } catch {
                throw fail(error)
            }
        case .body(var body):
            do throws(RequestRejection) {
                let event = try body.next(&buffer)
                if case .end = event { state = .requestLine } else { state = .body(body) }
                return event
            } catch {
                throw fail(error)
            }
        }
    }

    private mutating func beginBody(of head: RequestHead) throws(RequestRejection) -> RequestHead {
        var (head, limits) = (head, limits)
        if limits.isUpload(head.method, head.target) {
            head.isUpload = true
            limits.body = .max
        }
        if case .length(let count) = head.body {
            guard count <= limits.body else { throw BodyParser.tooLarge(limits.body) }
            state = .body(BodyParser(length: count))
        } else {
            state = .body(BodyParser(chunkedWithin: limits))
        }
        return head
    }

    private mutating func fail(_ rejection: RequestRejection) -> RequestRejection {
        state = .failed(rejection)
        return rejection
    }

    private mutating func parseHead(
        _ buffer: ByteBuffer
    ) throws(RequestRejection) -> (head: RequestHead, length: Int)? {
        // `rethrows` would erase the typed error, so pass it through a Result.
        let result = buffer.withUnsafeReadableBytes { bytes in
            Result { () throws(RequestRejection) in try self.parseHead(bytes) }
        }
        return try result.get()
    }

    private mutating func parseHead(
        _ bytes: UnsafeRawBufferPointer
    ) throws(RequestRejection) -> (head: RequestHead, length: Int)? {
        while true {
            if case .requestLine = state { try checkFirstByte(bytes) }
            let lineFeed = ByteSearch.first(UInt8(ascii: "\n"), in: bytes, from: searched)
            try checkLength(end: lineFeed.map { $0 + 1 } ?? bytes.count)
            guard let lineFeed else {
                searched = bytes.count
                return nil
            }
            guard lineFeed > lineStart, bytes[lineFeed - 1] == UInt8(ascii: "\r") else {
                throw .malformed("A line ends in LF instead of CRLF.")
            }
            let line = UnsafeRawBufferPointer(rebasing: bytes[lineStart..<lineFeed - 1])
            let start = lineStart
            lineStart = lineFeed + 1
            searched = lineStart
            switch state {
            case .requestLine:
                // Empty lines before a request line are ignored (RFC 9112 section 2.2).
                if line.isEmpty { continue }
                requestLine = try RequestLine(parsing: line, port: port)
                state = .fields
                fieldsStart = lineStart
                if let repeated = try repeatedHead(bytes) { return repeated }
            case .fields:
                if line.isEmpty {
                    guard let requestLine = requestLine.take() else {
                        preconditionFailure("fields follow a request line")
                    }
                    let done = section
                    section = FieldSection()
                    let wire = [UInt8](bytes[fieldsStart..<start])
                    previous = HeaderLines(done, wire: wire)
                    return (try done.finish(line: requestLine, wire: wire), lineStart)
                }
                try section.add(line, at: start - fieldsStart, limit: limits.headerLines)
            case .body, .failed: preconditionFailure("a head is parsed only where one is expected")
            }
        }
    }

    /// Returns the complete head if its header lines are identical to those of the previous request.
    private mutating func repeatedHead(
        _ bytes: UnsafeRawBufferPointer
    ) throws(RequestRejection) -> (head: RequestHead, length: Int)? {
        guard let previous, let end = previous.end(in: bytes, from: fieldsStart) else { return nil }
        guard let line = requestLine.take() else { preconditionFailure("fields follow a request line") }
        return (try previous.section.finish(line: line, wire: previous.wire), end)
    }

    /// Returns the ends of the next request's first line and head, if parsing has not started and its header
    /// lines are identical to those of the previous request. Returns nil if the request has to be parsed.
    func repeatedEnds(in bytes: UnsafeRawBufferPointer) -> (line: Int, head: Int)? {
        // Exclude an empty first line, because the parser would skip it and continue with an arbitrary
        // request.
        guard case .requestLine = state, searched == 0, let previous,
            bytes.first.map(ByteClass.isToken) == true,
            let lineFeed = ByteSearch.first(UInt8(ascii: "\n"), in: bytes),
            let end = previous.end(in: bytes, from: lineFeed + 1)
        else { return nil }
        return (lineFeed + 1, end)
    }

    /// Uses `lines` as the header lines of the previous request.
    mutating func share(_ lines: HeaderLines) { previous = lines }

    /// The maximum number of bytes of empty lines before a request line.
    private static let emptyPrefix = 64

    /// Rejects garbage at its first byte, so that a client that uses another protocol, such as TLS, gets an
    /// error instead of waiting for a line ending that never comes.
    private func checkFirstByte(_ bytes: UnsafeRawBufferPointer) throws(RequestRejection) {
        guard lineStart < bytes.count else { return }
        let first = bytes[lineStart]
        if ByteClass.isToken(first) { return }
        if first == 0x16 { throw .malformed("The client sent a TLS handshake to a plain HTTP port.") }
        let isEmptyLine =
            first == UInt8(ascii: "\r")
            && (lineStart + 1 == bytes.count || bytes[lineStart + 1] == UInt8(ascii: "\n"))
        guard isEmptyLine, lineStart < Self.emptyPrefix else {
            throw .malformed("The request does not start with an HTTP method.")
        }
    }

    /// Enforces the size limits. `end` is the end of the current line, or of the part received so far.
    private func checkLength(end: Int) throws(RequestRejection) {
        switch state {
        case .requestLine where end - lineStart > limits.requestLine:
            throw RequestRejection(
                414, .tooLarge, "The request line is longer than \(limits.requestLine) bytes.")
        case .fields where end - fieldsStart > limits.headerBytes:
            throw RequestRejection(
                431, .tooLarge, "The headers exceed \(limits.headerBytes) bytes in total.")
        default: return
        }
    }
}

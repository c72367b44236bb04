import NIOCore

/// Assembles one client's bytes into complete requests, in order. It is a pure value that performs no I/O.
///
/// Pipelined requests are buffered here until the previous one has been answered.
package struct RequestReader {
    package enum Event {
        case request(Exchange)
        /// The client is waiting for `100 Continue` before it sends the body.
        case expectsContinue
        /// A request with a streamed body, which is read with `nextPart`.
        case upload(Exchange, expectsContinue: Bool)
    }

    /// The next part of a streamed body.
    package enum Part {
        case bytes(ByteBuffer)
        case end
    }

    /// The part of the next request that is currently being received.
    package enum Rest {
        case nothing, head, body
    }

    private enum Intake {
        case open
        /// The buffer is full.
        case closed
        /// The buffer is full, and the channel has a read pending.
        case asked
    }

    /// The bytes of unanswered requests that a connection may hold without a claim on the `InputBudget`. Beyond them,
    /// reading stops and TCP applies backpressure. The largest report of a site fits.
    package static let allowance = 12 << 10
    /// The bytes that are buffered for an upload with a large buffer. Each part costs two thread switches.
    package static let uploaded = 512 << 10
    /// With reading stopped, the buffer can exceed this size only at the end of input, when the channel
    /// drains the socket. Such a client is disconnected.
    private static let unreadable = 1 << 20

    private var parser: RequestParser
    private var inbound = ByteBuffer()
    /// The request whose body is being read.
    private var partial: Exchange?
    private var intake = Intake.open
    /// Whether a body is being streamed.
    private var isUploading = false
    /// The bytes of the current request that have left the buffer, and that its responder may still hold.
    private var taken = (head: 0, body: 0)
    /// The largest size that the current body can have before its sender is known.
    private var largestBody = 0
    /// The bytes that the `InputBudget` has granted.
    var claimed = 0
    /// Whether the responder has admitted the sender of the current upload.
    private(set) var isAdmitted = false
    private var uploadBuffer = RequestUpload.Buffer.large
    /// Whether the client has closed its side.
    var hasEnded = false

    package init(limits: RequestParser.Limits) { parser = RequestParser(limits: limits) }

    /// The port on which requests arrive.
    var port: Int? {
        get { parser.port }
        set { parser.port = newValue }
    }
    package var rest: Rest {
        partial != nil || isUploading ? .body : inbound.readableBytes > 0 ? .head : .nothing
    }
    /// Whether no unparsed bytes are buffered.
    var isDry: Bool { inbound.readableBytes == 0 }

    /// The request whose body is being collected.
    var partialRequest: Request? { partial?.request }

    /// - Returns: False if the client has sent too much and must be disconnected.
    package mutating func append(_ bytes: consuming ByteBuffer) -> Bool {
        guard !isDry else {
            inbound = bytes
            return true
        }
        guard inbound.readableBytes < Self.unreadable else { return false }
        inbound.discardReadBytes()
        inbound.writeBuffer(&bytes)
        return true
    }

    /// Returns the next event, or nil if more bytes are needed.
    package mutating func next() throws(RequestRejection) -> Event? {
        // Only a body can produce an event without further bytes.
        while !isDry || partial != nil {
            let buffered = inbound.readableBytes
            guard let event = try parser.next(&inbound) else { return nil }
            switch consume event {
            case .head(let head):
                taken = (buffered - inbound.readableBytes, 0)
                let (hasBody, expectsContinue) = (head.body != .none, head.expectsContinue)
                guard hasBody else { return .request(Exchange(head)) }
                largestBody = head.isUpload ? RequestUpload.unadmittedLimit : Int(parser.limits.body)
                if case .length(let count) = head.body { largestBody = min(largestBody, Int(count)) }
                if head.isUpload {
                    isUploading = true
                    return .upload(Exchange(head), expectsContinue: expectsContinue)
                }
                partial = Exchange(head)
                if expectsContinue, isDry { return .expectsContinue }
            case .body(var part):
                // Bounded by the parser's limit on bodies.
                taken.body += part.readableBytes
                if partial?.request.body?.writeBuffer(&part) == nil { partial?.request.body = part }
            case .end:
                guard let whole = partial.take() else { preconditionFailure("a body belongs to a request") }
                return .request(whole)
            }
        }
        return nil
    }

    /// Returns the next request if it is complete and has no body. Otherwise returns nil and consumes
    /// nothing.
    mutating func nextWhole() -> Exchange? {
        var (parser, inbound) = (parser, inbound)
        guard let event = try? parser.next(&inbound), case .head(let head) = event, head.body == .none else {
            return nil
        }
        (self.parser, self.inbound) = (parser, inbound)
        return Exchange(head)
    }

    /// Returns the buffered part of a streamed body, or nil if more bytes are needed.
    package mutating func nextPart() throws(RequestRejection) -> Part? {
        guard isUploading else { return .end }
        var whole: ByteBuffer?
        while whole?.readableBytes ?? 0 < Self.uploaded, let event = try parser.next(&inbound) {
            switch event {
            case .head: preconditionFailure("a head follows the end of the body before it")
            case .body(var part):
                if !isAdmitted { taken.body += part.readableBytes }
                guard taken.body <= RequestUpload.unadmittedLimit else {
                    throw BodyParser.tooLarge(Int64(RequestUpload.unadmittedLimit))
                }
                // Coalesce chunks, which may be small.
                if whole?.writeBuffer(&part) == nil { whole = part }
            case .end:
                isUploading = false
                return whole.map { .bytes($0) } ?? .end
            }
        }
        return whole.map { .bytes($0) }
    }

    /// Stops reading, because the start of the next request is unknown or no further request is wanted.
    /// - Returns: The known part of the request that was being read.
    @discardableResult
    mutating func stop() -> Exchange {
        inbound = ByteBuffer()
        isUploading = false
        return partial.take() ?? Exchange()
    }

    /// Looks up the next request in the response cache without parsing it.
    /// - Returns: The lookup result and the length of the request, or nil if the request has to be parsed.
    func findAgain(
        in recent: ResponseCache, isSecure: Bool, isLoopback: Bool
    ) -> (ResponseCache.Finding, length: Int)? {
        guard let lines = parser.previous, lines.isPlain else { return nil }
        return inbound.withUnsafeReadableBytes { bytes in
            guard let ends = parser.repeatedEnds(in: bytes) else { return nil }
            let line = UnsafeRawBufferPointer(rebasing: bytes[..<ends.line])
            return (recent.find(line, lines, isSecure: isSecure, isLoopback: isLoopback), ends.head)
        }
    }

    /// Consumes the next request if it is a simple GET of a public file, with the same header lines as the previous one.
    mutating func consumePublicFileRequest(from responder: any Responder) -> PublicFile? {
        guard parser.previous?.allowsPublicFile == true else { return nil }
        let (method, version): (StaticString, StaticString) = ("GET ", " HTTP/1.1\r\n")
        let found = inbound.withUnsafeReadableBytes { bytes -> (file: PublicFile, length: Int)? in
            guard let ends = parser.repeatedEnds(in: bytes) else { return nil }
            let (start, end) = (method.utf8CodeUnitCount, ends.line - version.utf8CodeUnitCount)
            guard start < end, ByteSearch.starts(bytes, with: method),
                ByteSearch.starts(UnsafeRawBufferPointer(rebasing: bytes[end...]), with: version)
            else { return nil }
            return responder.publicFile(at: UnsafeRawBufferPointer(rebasing: bytes[start..<end])).map {
                ($0, ends.head)
            }
        }
        if let found { inbound.moveReaderIndex(forwardBy: found.length) }
        return found?.file
    }

    /// The header lines of the last request that was read.
    var lines: HeaderLines? { parser.previous }

    /// Treats the first request as if a request with these header lines had preceded it.
    mutating func expect(_ lines: HeaderLines) { parser.share(lines) }

    /// Skips a request that is answered from the cache. `lines` are its header lines.
    mutating func skip(_ length: Int, with lines: HeaderLines) {
        inbound.moveReaderIndex(forwardBy: length)
        parser.share(lines)
    }

    // MARK: holding the client back

    private var held: Int { inbound.readableBytes + taken.head + taken.body }

    /// The bytes by which the input exceeds the allowance and the claims. It is negative while there is room.
    var excess: Int { isAdmitted ? -1 : held - Self.allowance - claimed }
    /// Whether the connection can do without its claims.
    var needsNoClaim: Bool { isAdmitted || held < Self.allowance }
    var isPaused: Bool { intake != .open }

    /// The bytes that may still be needed to complete the head or the body that is arriving, or to reject it.
    var largestRest: Int {
        let limits = parser.limits
        let missing =
            rest == .body
            ? largestBody - taken.body : limits.requestLine + limits.headerBytes - inbound.readableBytes
        // Leaves room for the framing of chunks.
        return max(0, missing) + 1024
    }

    /// Exempts the current upload from the budget.
    mutating func admit(buffer: RequestUpload.Buffer) {
        isAdmitted = true
        uploadBuffer = buffer
        taken = (0, 0)
    }

    /// Records that the current request has its response, so that only the bytes behind it still count.
    mutating func answered() {
        isAdmitted = false
        taken = (0, 0)
    }

    /// Records that the channel wants to read.
    /// - Returns: Whether it may read now. If not, `regulate` reports when it may.
    package mutating func mayRead() -> Bool {
        if case .open = intake { return true }
        intake = .asked
        return false
    }

    /// Pauses or resumes reading according to the amount of buffered data.
    /// - Returns: Whether the channel should now perform its deferred read.
    package mutating func regulate() -> Bool {
        // Free the buffer so that an idle connection uses no memory for requests.
        if isDry { inbound = ByteBuffer() }
        let readAhead = isAdmitted && uploadBuffer == .small ? Self.allowance : Self.uploaded
        let isFull = inbound.readableBytes >= readAhead || excess >= 0
        let before = intake
        switch before {
        case .open:
            if isFull { intake = .closed }
            return false
        case .closed, .asked:
            if !isFull { intake = .open }
            return !isFull && before == .asked
        }
    }
}

import NIOCore

@testable import HTTPFront

/// The fuzzing entry point. It runs everything from a client's bytes to the response head, without sockets.
enum HTTPFuzzDriver {
    /// Traps if the parse result depends on how the input is split, or if no valid response can be written
    /// for an accepted request.
    static func run(_ bytes: UnsafeRawBufferPointer) {
        let input = [UInt8](bytes)
        let whole = RequestTrace(input)
        let step = input.reduce(0) { $0 + Int($1) } % 61 + 1
        let cut = RequestTrace(input, cuts: stride(from: step, to: input.count, by: step))
        precondition(whole == cut, "the parse result must not depend on where the input is split")
        var small = RequestParser.Limits()
        (small.requestLine, small.headerBytes, small.headerLines, small.body) = (64, 128, 4, 32)
        let bounded = RequestTrace(input, limits: small)
        let boundedCut = RequestTrace(
            input, cuts: stride(from: step, to: input.count, by: step), limits: small)
        precondition(bounded == boundedCut, "limits hold the same wherever the input is cut")
        for head in whole.heads { answer(head) }
        checkConnect(input, step: step)
    }

    /// Traps if the end of a CONNECT request depends on how it is split, or if its authority could break a status line.
    static func checkConnect(_ input: [UInt8], step: Int) {
        var whole = ConnectParser()
        let expected = whole.append(input)
        var parser = ConnectParser()
        var outcome = ConnectParser.Outcome.incomplete
        var offset = 0
        while outcome == .incomplete, offset < input.count {
            let result = parser.append(input[offset...].prefix(step))
            outcome = result.outcome
            offset += result.consumed
        }
        precondition(outcome == expected.outcome && offset == expected.consumed, "the split changes nothing")
        if case .complete(let authority) = outcome {
            precondition(parser.bearerToken == whole.bearerToken, "the split does not change the token")
            precondition(
                authority.utf8.allSatisfy { (0x21..<0x7f).contains($0) }, "an authority is printable")
        }
    }

    private static func answer(_ head: RequestHead) {
        var response = Response(
            status: .ok,
            headers: [
                "ETag": "\"a\"", "Last-Modified": "Sun, 06 Nov 1994 08:49:37 GMT",
                "Content-Type": "text/plain",
            ], body: .array([UInt8](repeating: 0x61, count: 100)))
        // Client input may be echoed in a header, for example in a redirect.
        response.headers["Location"] = head.target
        for (name, value) in head.headers { response.headers.add(name, value) }
        let outgoing = PreparedResponse(response, for: Exchange(head), boundary: "boundary")
        var buffer = ByteBuffer()
        HeadWriter.write(outgoing, date: [], closes: !head.keepAlive, body: nil, into: &buffer)
        let text = buffer.readableBytesView
        precondition(text.suffix(4).elementsEqual("\r\n\r\n".utf8), "a head ends with an empty line")
        if case .length(let length) = outgoing.framing, case .parts(let parts) = outgoing.payload {
            precondition(
                parts.reduce(0) { $0 + $1.count } == length, "a multipart body is as long as it says")
        }
    }
}

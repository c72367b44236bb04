import HTTPFront
import NIOCore
import Testing

@Suite("A request reader")
struct RequestReaderTests {
    /// What the reader makes of the text, until it needs more.
    static func read(_ text: String, _ reader: inout RequestReader) throws -> [String] {
        guard reader.append(ByteBuffer(string: text)) else { return ["too much"] }
        var found: [String] = []
        while let event = try reader.next() {
            switch event {
            case .request(let exchange):
                let body = exchange.request.body.map { " " + String(buffer: $0) } ?? ""
                found.append(exchange.request.target + body)
            case .expectsContinue: found.append("continue")
            case .upload(let exchange, _):
                found.append(exchange.request.target)
                while let part = try reader.nextPart() {
                    guard case .bytes(let bytes) = part else { break }
                    found.append(String(buffer: bytes))
                }
            }
        }
        return found
    }

    static let get = "GET /a HTTP/1.1\r\nHost: a\r\n\r\n"
    static let post = "POST /b HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n"

    @Test(
        arguments: [
            ([get], ["/a"], .nothing), ([get + get], ["/a", "/a"], .nothing),
            (["GET /a HTTP/1", ".1\r\nHost: a\r\n\r\nG"], ["/a"], .head),
            ([post, "body"], ["continue", "/b body"], .nothing),
            ([post + "body" + get], ["/b body", "/a"], .nothing),
            ([post + "bo"], [], .body), ([post + "bo", "dy" + post], ["/b body", "continue"], .body),
        ] as [([String], [String], RequestReader.Rest)])
    func yieldsCompleteRequestsInOrderAndReportsPartialOne(
        _ pieces: [String], _ found: [String], _ rest: RequestReader.Rest
    ) throws {
        var reader = RequestReader(limits: .init())
        var events: [String] = []
        for piece in pieces { events += try Self.read(piece, &reader) }
        #expect(events == found)
        #expect(reader.rest == rest)
    }

    @Test func streamsUploadBodyAndParsesNextRequest() throws {
        var limits = RequestParser.Limits()
        limits.body = 3
        limits.isUpload = { method, _ in method == .patch }
        var reader = RequestReader(limits: limits)
        let head = "PATCH /u HTTP/1.1\r\nHost: a\r\n"
        let events = try Self.read(
            head + "Content-Length: 5\r\n\r\n12345" + head + "Transfer-Encoding: chunked\r\n\r\n"
                + "4\r\nabcd\r\n2\r\nef\r\n0\r\n\r\n" + Self.get, &reader)
        #expect(events == ["/u", "12345", "/u", "abcdef", "/a"])
        let rest = reader.rest
        #expect(rest == .nothing)
    }

    @Test(arguments: [false, true])
    func pausesReadingWhileBufferIsFull(_ isAsked: Bool) throws {
        var reader = RequestReader(limits: .init())
        let waiting = String(repeating: Self.get, count: RequestReader.allowance / Self.get.utf8.count + 1)
        let atFirst = (reader.mayRead(), reader.append(ByteBuffer(string: waiting)), reader.regulate())
        #expect(atFirst == (true, true, false))
        let whileFull = (isAsked && reader.mayRead(), reader.regulate())
        #expect(whileFull == (false, false))
        while try reader.next() != nil {}
        // Only a channel that wanted to read meanwhile has to be told.
        let afterwards = (reader.regulate(), reader.mayRead())
        #expect(afterwards == (isAsked, true))
    }

    @Test func dropsClientWhenInputArrivesWhilePaused() {
        var reader = RequestReader(limits: .init())
        let block = ByteBuffer(repeating: 0x61, count: 1 << 20)
        let areTaken = (reader.append(block), reader.append(block))
        #expect(areTaken == (true, false))
    }
}

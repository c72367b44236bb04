import Foundation
import HTTPFront
import NIOCore
import ServerTesting
import Support
import Testing

/// Reads uploads, and answers with how many bytes came and their digest, or with why they did not.
private struct Receiver: Responder {
    /// The paths whose body nobody reads.
    var refused: Set<String> = []

    func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool { method == .put }

    func respond(to request: Request) -> Answer {
        guard let upload = request.upload, !refused.contains(request.target) else {
            return .now(.text(.forbidden, "no"))
        }
        return .later {
            if request.target != "/unknown" { upload.admit() }
            var hasher = DigestHasher(.sha256)
            var count = 0
            do throws(UploadFailure) {
                while let part = try await upload.next() {
                    part.withUnsafeReadableBytes { hasher.update($0) }
                    count += part.readableBytes
                }
            } catch {
                return .text(.badRequest, "\(error) after \(count)")
            }
            return .text(.ok, "\(count) \(hasher.finalize())")
        }
    }
}

@Suite("An upload")
struct UploadTests {
    private static func head(_ path: String, _ fields: String) -> String {
        "PUT \(path) HTTP/1.1\r\nHost: a\r\n\(fields)\r\n\r\n"
    }

    @Test func deliversCompleteUploadAndAnswersNextRequest() async throws {
        let bytes = TestFile.pattern(4 << 20)
        try await withServer(Receiver()) { port in
            let client = try RawClient(port: port)
            for _ in 0..<2 {
                try await client.send(Self.head("/a", "Content-Length: \(bytes.count)"))
                try await client.send(Array(bytes))
                let answer = try await client.answer()
                #expect(answer.body == "\(bytes.count) \(Digest(of: bytes))\n")
            }
        }
    }

    /// What the connection reads before it knows that a body comes must not be too much for it, after other uploads too.
    @Test func acceptsRepeatedUploadsSentWithTheirHeaders() async throws {
        let bytes = TestFile.pattern(3 << 20)
        try await withServer(Receiver()) { port in
            let client = try RawClient(port: port)
            for _ in 0..<20 {
                try await client.send(
                    Array(Self.head("/a", "Content-Length: \(bytes.count)").utf8) + Array(bytes))
                let answer = try await client.answer()
                #expect(answer.body == "\(bytes.count) \(Digest(of: bytes))\n")
            }
        }
    }

    @Test func sends100ContinueOnlyWhenUploadIsRead() async throws {
        try await withServer(Receiver(refused: ["/no"])) { port in
            let client = try RawClient(port: port)
            try await client.send(Self.head("/a", "Content-Length: 3\r\nExpect: 100-continue"))
            let first = try await client.read(until: "\r\n\r\n")
            #expect(String(decoding: first, as: UTF8.self) == "HTTP/1.1 100 Continue\r\n\r\n")
            try await client.send("abc")
            let answer = try await client.answer()
            #expect(answer.status == 200)
            try await client.send(Self.head("/no", "Content-Length: 3\r\nExpect: 100-continue"))
            let refusal = try await client.answer()
            // Whether the body follows is not known.
            #expect(refusal.status == 403 && refusal["connection"] == "close")
        }
    }

    @Test func unreadUploadClosesConnectionOnlyIfIncomplete() async throws {
        try await withServer(Receiver(refused: ["/no"])) { port in
            let client = try RawClient(port: port)
            try await client.send(Self.head("/no", "Content-Length: 3") + "abc")
            let first = try await client.answer()
            #expect(first.status == 403 && first["connection"] == nil)
            try await client.send(Self.head("/no", "Content-Length: 30") + "abc")
            let second = try await client.answer()
            #expect(second.status == 403 && second["connection"] == "close")
        }
    }

    @Test func serverRejectsLargeUploadThatWasNotAdmitted() async throws {
        let bytes = TestFile.pattern(RequestUpload.unadmittedLimit + 1)
        try await withServer(Receiver()) { port in
            let client = try RawClient(port: port)
            try await client.send(Self.head("/unknown", "Content-Length: \(bytes.count)"))
            try await client.send(Array(bytes))
            let answer = try await client.answer()
            #expect(answer.status == 413 && answer["connection"] == "close")
        }
    }

    private static func impatient(_ configuration: inout HTTPServer.Configuration) {
        configuration.timeouts.body = .milliseconds(100)
    }

    @Test func interruptedUploadFailsReaderWithReason() async throws {
        try await withServer(Receiver(), configure: Self.impatient) { port in
            let client = try RawClient(port: port)
            try await client.send(Self.head("/a", "Content-Length: 30") + "abc")
            let answer = try await client.answer()
            #expect(answer.body == "timed out reading the request body after 3\n")
        }
        try await withServer(Receiver()) { port in
            let other = try RawClient(port: port)
            try await other.send(Self.head("/a", "Content-Length: 30") + "abcd")
            other.closeWriting()
            let cut = try await other.answer()
            #expect(cut.body == "the client disconnected before the end of the request body after 4\n")
        }
    }
}

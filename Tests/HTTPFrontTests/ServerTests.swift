import Foundation
import HTTPFront
import NIOCore
import ServerTesting
import Support
import Testing

@Suite("The server over sockets")
struct ServerTests {
    static let get = "GET /a HTTP/1.1\r\nHost: a\r\n\r\n"

    @Test func servesFullHeadRangeAndConditionalRequestsToCurl() async throws {
        let bytes = TestFile.pattern(300_000)
        let file = try TestFile.open(bytes)
        let slice = FileSlice(file: file, range: 1000..<300_000)
        let content = Array(bytes[1000...])
        let responder = ScriptedResponder([
            "/f": .now(
                Response(status: .ok, headers: ["ETag": "\"x\""], body: .file(slice), servedFrom: .local))
        ])
        try await withServer(responder) { port in
            func curl(_ arguments: String...) async throws -> [UInt8] {
                let all =
                    ["--silent", "--http1.1", "--max-time", "20"] + arguments + ["http://127.0.0.1:\(port)/f"]
                return try await runProgram("/usr/bin/curl", all).output
            }
            let isWhole = try await curl() == content
            #expect(isWhole)
            let isMiddle = try await curl("--range", "10-99999") == Array(content[10..<100_000])
            #expect(isMiddle)
            let isTail = try await curl("--range", "299-") == Array(content[299...])
            #expect(isTail)
            let isEnd = try await curl("--range", "-5") == Array(content.suffix(5))
            #expect(isEnd)
            let head = String(decoding: try await curl("--head"), as: UTF8.self)
            #expect(head.contains("Content-Length: 299000\r\n") && head.hasPrefix("HTTP/1.1 200 OK"))
            let parts = try await curl("--range", "0-9,200000-298999")
            #expect(Data(parts).range(of: Data("Content-Range: bytes 0-9/299000".utf8)) != nil)
            #expect(
                parts.count > 99_000 + 10 && Data(parts).range(of: Data(content[200_000..<299_000])) != nil)
            let unchanged = try await curl("--header", "If-None-Match: \"x\"", "--write-out", "%{http_code}")
            #expect(String(decoding: unchanged, as: UTF8.self) == "304")
            let twice = try await runProgram(
                "/usr/bin/curl",
                [
                    "--silent", "--write-out", "%{num_connects}", "--output", "/dev/null", "--output",
                    "/dev/null",
                    "http://127.0.0.1:\(port)/f", "http://127.0.0.1:\(port)/f",
                ])
            #expect(String(decoding: twice.output, as: UTF8.self) == "10")
        }
    }

    @Test func keepsPipelinedResponsesInOrder() async throws {
        let file = try TestFile.open(Array("<file>".utf8))
        let responder = ScriptedResponder { request in
            let number = Int(request.target.dropFirst()) ?? 0
            let text = Array(request.target.utf8)
            switch number % 7 {
            case 0: return .now(Response(status: .ok, body: .array(text)))
            case 1: return .later { Response(status: .ok, body: .array(text)) }
            case 2...4: return .now(Response(status: .ok, body: .file(FileSlice(file: file, range: 0..<6))))
            default:
                let body = PushedBody()
                body.push("s")
                body.push("")
                body.push("tream")
                body.end()
                return .now(Response(status: .ok, body: .stream(length: 6, body)))
            }
        }
        try await withServer(responder) { port in
            let client = try RawClient(port: port)
            let count = 2000
            let requests = (0..<count).map { "GET /\($0) HTTP/1.1\r\nHost: a\r\n\r\n" }.joined()
            try await client.send(requests)
            for number in 0..<count {
                let body = try await client.answer().body
                let wanted = number % 7 < 2 ? "/\(number)" : number % 7 < 5 ? "<file>" : "stream"
                guard body == wanted else {
                    Issue.record("answer \(number) was \(body)")
                    return
                }
            }
        }
    }

    @Test func keepsResponseOrderForSlowClient() async throws {
        let digits = (0..<30_000).map { String($0 + 100_000) }.joined()
        let file = try TestFile.open(Array(digits.utf8))
        @Sendable func letters(_ number: Int) -> String {
            String(repeating: Character(Unicode.Scalar(UInt8(97 + number % 17))), count: 20_000 + number)
        }
        let responder = ScriptedResponder { request in
            let number = Int(request.target.dropFirst()) ?? 0
            if number % 50 == 0 {
                let slice = FileSlice(file: file, range: 0..<Int64(digits.utf8.count))
                return .now(Response(status: .ok, body: .file(slice)))
            }
            switch number % 5 {
            case 1: return .now(Response(status: .ok, body: .array(Array(request.target.utf8))))
            default: return .now(Response(status: .ok, body: .array(Array(letters(number).utf8))))
            }
        }
        try await withServer(responder) { port in
            let client = try RawClient(port: port, receiveBuffer: 32 << 10)
            let count = 1000
            try await client.send((0..<count).map { "GET /\($0) HTTP/1.1\r\nHost: a\r\n\r\n" }.joined())
            for number in 0..<count {
                let body = try await client.answer().body
                let wanted = number % 50 == 0 ? digits : number % 5 == 1 ? "/\(number)" : letters(number)
                guard body == wanted else {
                    Issue.record("answer \(number) was \(body.prefix(100))... of \(body.utf8.count) bytes")
                    return
                }
            }
        }
    }

    @Test func cancelsTheBodyOfAClientThatDisconnectsWhileItWaits() async throws {
        let body = PushedBody()
        let responder = ScriptedResponder([
            "/a": .later { Response(status: .ok, body: .stream(length: 4, body)) }
        ])
        try await withServer(responder) {
            $0.timeouts.halfClosed = .milliseconds(100)
        } _: { port in
            let client = try RawClient(port: port)
            try await client.send(Self.get)
            await body.untilAsked(1)
            client.closeWriting()
            try await waitUntil { body.cancellations > 0 }
            #expect(body.cancellations == 1)
        }
    }

    @Test func answersHalfClosedClientThenCloses() async throws {
        let body = PushedBody()
        let responder = ScriptedResponder([
            "/a": .later { Response(status: .ok, body: .stream(length: 4, body)) }
        ])
        try await withServer(responder) { port in
            let client = try RawClient(port: port)
            try await client.send(Self.get)
            client.closeWriting()
            await body.untilAsked(1)
            body.push("ab")
            body.push("cd")
            body.end()
            let (bytes, isReset) = try await client.readToEnd()
            #expect(String(decoding: bytes, as: UTF8.self).hasSuffix("\r\n\r\nabcd"))
            #expect(!isReset)
        }
    }

    @Test func boundsBufferingForClientThatNeverReads() async throws {
        let metrics = HTTPServerMetrics()
        let answer = Response(
            status: .ok, body: .array([UInt8](repeating: 0x61, count: 16 << 10)), servedFrom: .local)
        try await withServer(ScriptedResponder(["/a": .now(answer)]), metrics: metrics) { configuration in
            configuration.timeouts.writeStall = .milliseconds(300)
        } _: { port in
            let client = try RawClient(port: port, receiveBuffer: 32 << 10)
            // Far more than the kernel buffers on the way; sending fails once the server has given the client up.
            let batch = String(repeating: Self.get, count: 1000)
            await #expect(throws: RawClient.Failure.self) {
                for _ in 0..<10_000 { try await client.send(batch) }
            }
            // The kernel's send buffer and the write mark of 1 MiB, not what was asked for.
            #expect(metrics.bytes.value(.local) < 32 << 20)
        }
    }

    @Test func dropsClientThatSendsButNeverReads() async throws {
        let answer = Response(status: .ok, body: .array([UInt8](repeating: 0x61, count: 16 << 10)))
        try await withServer(ScriptedResponder(["/a": .now(answer)])) { configuration in
            configuration.timeouts.writeStall = .milliseconds(300)
        } _: { port in
            let client = try RawClient(port: port, receiveBuffer: 32 << 10)
            // More answers than the kernel buffers on the way, and fewer requests than stop the server from reading.
            try await client.send(String(repeating: Self.get, count: 1000))
            await #expect(throws: RawClient.Failure.self) {
                for _ in 0..<400 {
                    try await client.send("G")
                    try await Task.sleep(for: .milliseconds(50))
                }
            }
        }
    }

    @Test func answersHalfClosedClientDespiteTrailingInput() async throws {
        let size = 16 << 10
        let answer = Response(status: .ok, body: .array([UInt8](repeating: 0x61, count: size)))
        let metrics = HTTPServerMetrics()
        /// Waits until the server has filled its own buffer of 1 MiB and answers no more, and tells how many it answered.
        @Sendable func answered() async throws -> Int {
            try await waitUntil { metrics.responses.value(.success) >= (1 << 20) / size }
            var (answers, still) = (0, 0)
            while still < 20 {
                try await Task.sleep(for: .milliseconds(20))
                let now = metrics.responses.value(.success)
                still = now == answers ? still + 1 : 0
                answers = now
            }
            return answers
        }
        try await withServer(ScriptedResponder(["/a": .now(answer)]), metrics: metrics) { port in
            // As many answers as the kernel and the server keep for a client that reads nothing; with half a
            // MiB less, all are given, and the last of them still wait in the server when the rest is looked at.
            let deaf = try RawClient(port: port, receiveBuffer: 32 << 10)
            try await deaf.send(String(repeating: Self.get, count: 1000))
            let count = try await answered() - (512 << 10) / size
            try #require(count > 0 && count < 900)
            for rest in ["\r\n", "GET /a HT", "POST /a HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nab"] {
                let before = metrics.responses.value(.success)
                let client = try RawClient(port: port, receiveBuffer: 32 << 10)
                try await client.send(String(repeating: Self.get, count: count) + rest)
                client.closeWriting()
                try await waitUntil { metrics.responses.value(.success) - before >= count }
                for _ in 0..<count { #expect(try await client.answer().body.utf8.count == size) }
                let (bytes, isReset) = try await client.readToEnd()
                #expect(bytes.isEmpty && !isReset, "\(rest)")
            }
        }
    }

    @Test func deliversErrorWhileClientIsStillSending() async throws {
        try await withServer(ScriptedResponder([:])) { port in
            let client = try RawClient(port: port)
            let flood =
                "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 50000000\r\n\r\n"
                + String(repeating: "x", count: 1 << 20)
            try await client.send(flood)
            client.closeWriting()
            let (bytes, isReset) = try await client.readToEnd()
            #expect(String(decoding: bytes, as: UTF8.self).hasPrefix("HTTP/1.1 413 "))
            #expect(!isReset)
        }
    }

    @Test func enforcesTotalAndPerAddressConnectionLimits() async throws {
        for perAddress in [false, true] {
            let metrics = HTTPServerMetrics()
            try await withServer(ScriptedResponder([:]), metrics: metrics) { configuration in
                configuration.limits.connections = perAddress ? 100 : 2
                configuration.limits.connectionsPerAddress = perAddress ? 2 : 100
                configuration.limits.limitsLoopback = true
            } _: { port in
                var first: RawClient? = try RawClient(port: port)
                let second = try RawClient(port: port)
                for client in [first, second] {
                    try await client?.send(Self.get)
                    #expect(try await client?.answer().status == 200)
                }
                let third = try RawClient(port: port)
                let refusal = try await third.answer()
                #expect(refusal.status == 503)
                #expect(refusal["retry-after"] == "5")
                first?.closeWriting()
                _ = try await first?.readToEnd()
                third.closeWriting()
                _ = try await third.readToEnd()
                first = nil
                // The server has closed both by now, as the ends of their streams say; its count follows.
                var status = 503
                for _ in 0..<100 where status == 503 {
                    let fourth = try RawClient(port: port)
                    try await fourth.send(Self.get)
                    status = try await fourth.answer().status
                }
                #expect(status == 200)
                #expect(metrics.refusedConnections.value >= 1)
            }
        }
    }

    @Test func listensOnMultipleAddressesAndReportsThem() async throws {
        var configuration = HTTPServer.Configuration(
            listen: [.init(host: "127.0.0.1", port: 0), .init(host: "::1", port: 0)])
        configuration.eventLoops = 1
        let server = try await HTTPServer.start(
            configuration, responder: ScriptedResponder([:]), metrics: HTTPServerMetrics())
        #expect(server.addresses.count == 2)
        for (address, host) in zip(server.addresses, ["127.0.0.1", "[::1]"]) {
            let url = "http://\(host):\(address.port!)/over-\(host.count)"
            let output = try await runProgram("/usr/bin/curl", ["--silent", "--globoff", url]).output
            #expect(String(decoding: output, as: UTF8.self) == "/over-\(host.count)")
        }
        let taken = HTTPServer.Configuration(listen: [
            .init(host: "127.0.0.1", port: server.addresses[0].port!)
        ])
        await #expect {
            _ = try await HTTPServer.start(
                taken, responder: ScriptedResponder([:]), metrics: HTTPServerMetrics())
        } throws: { error in
            "\(error)".contains("cannot listen on 127.0.0.1:\(server.addresses[0].port!)")
        }
        await server.shutdown(grace: .zero)
    }

    @Test func acceptsIPv4AndIPv6OnOnePort() async throws {
        for hosts in [["::"], ["0.0.0.0", "::"], ["::", "0.0.0.0"]] {
            let free = try await HTTPServer.start(
                .init(listen: [.init(host: "::", port: 0)]), responder: ScriptedResponder([:]),
                metrics: HTTPServerMetrics())
            let port = try #require(free.addresses[0].port)
            await free.shutdown(grace: .zero)
            var configuration = HTTPServer.Configuration(listen: hosts.map { .init(host: $0, port: port) })
            configuration.eventLoops = 1
            let server = try await HTTPServer.start(
                configuration, responder: ScriptedResponder([:]), metrics: HTTPServerMetrics())
            for host in ["127.0.0.1", "[::1]"] {
                let url = "http://\(host):\(port)/here"
                let output = try await runProgram("/usr/bin/curl", ["--silent", "--globoff", url]).output
                #expect(String(decoding: output, as: UTF8.self) == "/here", "\(hosts), \(host)")
            }
            await server.shutdown(grace: .zero)
        }
    }

    @Test func acceptsAbsoluteTargetOnlyForOwnHost() async throws {
        try await withServer(ScriptedResponder([:])) { port in
            let proxying = "example.org\r\nProxy-Connection: Keep-Alive"
            for (target, host, status) in [
                ("http://edge:\(port)/x?y", "Edge:\(port)", 200),
                ("http://[::1]:\(port)/x?y", "[::1]:\(port)", 200),
                ("https://edge:\(port)/x?y", "edge:\(port)", 200),
                ("http://edge:\(port)/x?y", "other:\(port)", 400),
                // A balancer has another port.
                ("http://edge.example/x?y", "edge.example", 200),
                ("https://edge.example:8443/x?y", "edge.example:8443", 200),
                ("http://example.org/x?y", proxying, 400),
                ("http://edge:\(port)/\"", "edge:\(port)", 400), ("http://edge:\(port)", "edge:\(port)", 400),
            ] {
                let client = try RawClient(port: port)
                try await client.send("GET \(target) HTTP/1.1\r\nHost: \(host)\r\n\r\n")
                let answer = try await client.answer()
                #expect(answer.status == status, "\(target), \(host)")
                if status == 200 { #expect(answer.body == "/x", "\(target)") }
            }
        }
    }

    @Test func reportsOriginOfRequest() async throws {
        let responder = ScriptedResponder { request in
            let address = request.remoteAddress?.ipAddress ?? "none"
            return .now(.text(.ok, "\(address) \(request.isLoopback) \(request.isSecure) \(request.id > 0)"))
        }
        try await withServer(responder) { port in
            let client = try RawClient(port: port)
            try await client.send(Self.get)
            #expect(try await client.answer().body == "127.0.0.1 true false true\n")
        }
    }
}

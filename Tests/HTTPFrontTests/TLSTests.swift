import Foundation
import HTTPFront
import ServerTesting
import Support
import Testing

@Suite("TLS")
struct TLSTests {
    @Test func servesAllBodyTypesAndNegotiatesHTTP11() async throws {
        let bytes = TestFile.pattern(3_000_000)
        let file = try TestFile.open(bytes)
        let stream = PushedBody()
        stream.push("streamed")
        stream.end()
        let responder = ScriptedResponder { request in
            switch request.target {
            case "/f": .now(Response(status: .ok, body: .file(FileSlice(file: file, range: 5..<3_000_000))))
            case "/s": .now(Response(status: .ok, body: .stream(length: nil, stream)))
            default: .now(.text(.ok, "secure: \(request.isSecure)"))
            }
        }
        try await withCertificate { settings in
            try await withServer(responder) {
                $0.tls = settings
            } _: { port in
                func curl(_ path: String, _ more: String...) async throws -> [UInt8] {
                    let fixed = ["--silent", "--max-time", "20", "--cacert", settings.certificateFile]
                    return try await runProgram(
                        "/usr/bin/curl", fixed + more + ["https://127.0.0.1:\(port)\(path)"]
                    )
                    .output
                }
                #expect(String(decoding: try await curl("/x"), as: UTF8.self) == "secure: true\n")
                for isCold in [false, true] {
                    if isCold { posix_fadvise(file.descriptor, 0, 0, POSIX_FADV_DONTNEED) }
                    let isRight = try await curl("/f").elementsEqual(bytes[5...])
                    #expect(isRight)
                }
                let isRange = try await curl("/f", "--range", "100-2000000").elementsEqual(
                    bytes[105...2_000_005])
                #expect(isRange)
                #expect(String(decoding: try await curl("/s"), as: UTF8.self) == "streamed")
                let version = try await curl(
                    "/x", "--http2", "--output", "/dev/null", "--write-out", "%{http_version}")
                #expect(String(decoding: version, as: UTF8.self) == "1.1")
            }
        }
    }

    @Test(arguments: [
        ("/small", "/reserve", "100"), ("/large", "/other", "100"), ("/large", "/reserve", "101"),
    ])
    func closesAReservedConnectionAfterALargeBody(first: String, second: String, connects: String)
        async throws
    {
        let file = try TestFile.open(TestFile.pattern(100_000))
        let responder = ScriptedResponder { request in
            if request.target == "/reserve" { request.connection?.reserve(for: "site") }
            guard request.target == "/large" else { return .later { .text(.ok, "small") } }
            return .now(Response(status: .ok, body: .file(FileSlice(file: file, range: 0..<100_000))))
        }
        try await withCertificate { settings in
            try await withServer(responder) {
                $0.tls = settings
            } _: { port in
                let options = [
                    "--silent", "--cacert", settings.certificateFile, "--write-out", "%{num_connects}",
                ]
                let transfers = [first, second, "/small"].flatMap {
                    ["--output", "/dev/null", "https://127.0.0.1:\(port)\($0)"]
                }
                let output = try await runProgram("/usr/bin/curl", options + transfers).output
                #expect(String(decoding: output, as: UTF8.self) == connects)
            }
        }
    }

    @Test func boundsMemoryForSlowReaders() async throws {
        let file = try TestFile.sparse(64 << 20)
        let responder = FileBodyTests.serve(FileSlice(file: file, range: 0..<64 << 20))
        try await withCertificate { settings in
            try await withServer(responder) {
                $0.tls = settings
            } _: { port in
                let before = residentBytes()
                await withTaskGroup(of: Void.self) { group in
                    for _ in 0..<12 {
                        group.addTask {
                            let slowly = [
                                "--silent", "--insecure", "--limit-rate", "1000", "--max-time", "3",
                            ]
                            _ = try? await runProgram(
                                "/usr/bin/curl", slowly + ["https://127.0.0.1:\(port)/f"])
                        }
                    }
                }
                #expect(residentBytes() - before < 12 * (6 << 20))
            }
        }
    }

    @Test func reportsTLSAndPlaintextMismatchToClient() async throws {
        try await withServer(ScriptedResponder([:])) { port in
            let client = try RawClient(port: port)
            try await client.send([0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00])
            let answer = String(decoding: try await client.readToEnd().bytes, as: UTF8.self)
            #expect(answer.hasPrefix("HTTP/1.1 400 ") && answer.contains("TLS"))
        }
        try await withCertificate { settings in
            try await withServer(ScriptedResponder([:])) {
                $0.tls = settings
            } _: { port in
                let client = try RawClient(port: port)
                try await client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
                let bytes = try await client.readToEnd().bytes
                #expect(!String(decoding: bytes, as: UTF8.self).contains("200"))
            }
        }
    }

    @Test func errorNamesUnusableTLSFile() async throws {
        try await withCertificate { good in
            let garbage = good.certificateFile + ".garbage"
            try Data("garbage".utf8).write(to: URL(filePath: garbage))
            defer { try? FileManager.default.removeItem(atPath: garbage) }
            let cases: [(TLSSettings, String)] = [
                (
                    TLSSettings(certificateFile: "/nowhere/cert.pem", keyFile: good.keyFile),
                    "/nowhere/cert.pem"
                ),
                (TLSSettings(certificateFile: garbage, keyFile: good.keyFile), garbage),
                (
                    TLSSettings(certificateFile: good.certificateFile, keyFile: "/nowhere/key.pem"),
                    "/nowhere/key.pem"
                ),
                (TLSSettings(certificateFile: good.certificateFile, keyFile: garbage), garbage),
            ]
            for (settings, name) in cases {
                var configuration = HTTPServer.Configuration(listen: [.init(host: "127.0.0.1", port: 0)])
                configuration.tls = settings
                let error = await #expect(throws: TLSSettingsError.self) {
                    _ = try await HTTPServer.start(
                        configuration, responder: ScriptedResponder([:]), metrics: HTTPServerMetrics())
                }
                #expect(error?.description.contains(name) == true)
            }
            try await withCertificate { other in
                var configuration = HTTPServer.Configuration(listen: [.init(host: "127.0.0.1", port: 0)])
                configuration.tls = TLSSettings(certificateFile: good.certificateFile, keyFile: other.keyFile)
                await #expect(throws: TLSSettingsError.self) {
                    _ = try await HTTPServer.start(
                        configuration, responder: ScriptedResponder([:]), metrics: HTTPServerMetrics())
                }
            }
        }
    }
}

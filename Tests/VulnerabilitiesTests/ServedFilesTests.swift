import NIOCore
import Testing

@testable import NodeTestSupport
@testable import Vulnerabilities

struct ServedFilesTests {
    let zip: [UInt8]
    let files: ServedFiles

    init() throws {
        zip = try corpusFile("vulndb/zip")
        files = ServedFiles(try VulnerabilityDatabase(zip: zip))
    }

    @Test func servesTheArchiveUnchanged() { #expect(files.body(of: "vulndb.zip") == ByteBuffer(bytes: zip)) }

    @Test func servesAFileBothPlainAndAsGzip() async throws {
        let (directory, text) = (try TemporaryDirectory(), #"{"modified": "2026-01-02T03:04:05Z"}"#)
        #expect(files.body(of: "index/db.json") == ByteBuffer(string: text))
        let body = try #require(files.body(of: "index/db.json.gz"))
        let path = try directory.write(Array(buffer: body), to: "db.gz")
        #expect(try await TestProcess.run("/usr/bin/gzip", ["-d", path]).status == 0)
        #expect(try directory.read("db") == text)
    }

    @Test(arguments: ["", "ID/GO-2.json", "ID/../index/db.json", "vulndb.zip.gz"])
    func servesNoOtherName(name: String) { #expect(files.body(of: name) == nil) }
}

import Logging
import Support
import Testing

@testable import NodeLogging
@testable import NodeTestSupport

@Suite struct RecentLogTests {
    private struct NoSink: LineSink {
        func write(_ lines: [UInt8], lost: Int) {}
    }

    private let folder: TemporaryDirectory
    private var path: String { folder.path + "/recent.log" }

    init() throws { folder = try TemporaryDirectory() }

    private func start() -> LogOutput {
        let output = LogOutput(format: LogFormat(.json), level: .debug, sink: NoSink())
        output.recent.persist(to: path)
        return output
    }

    private func messages(_ output: LogOutput) -> [String] {
        output.recent.lines.map { String($0.dropFirst(Timestamp.length + 9)) }
    }

    @Test func debugLinesAndRepetitionsStayInMemory() {
        let output = start()
        output.logger(LogOutput.accessLabel).info("request")
        output.logger("node").debug("detail")
        for _ in 0..<2 { output.logger("node").warning("outage") }
        output.flush()
        #expect(messages(output) == ["detail", "outage", "outage"])
        #expect(messages(start()) == ["outage"])
    }

    @Test func aTornLineDoesNotSpoilTheNext() throws {
        try StateFile(path).write(Array("2026-01-31T08:00:00.000Z info    to\0\0".utf8))
        let output = start()
        output.logger("node").info("next")
        output.flush()
        #expect(messages(start()) == ["to", "next"])
    }

    @Test func memoryAndFilesAreBounded() throws {
        let output = start()
        let padding = String(repeating: "word ", count: 600)
        for number in 0..<300 { output.logger("node").info("\(number) \(padding)") }
        output.flush()
        #expect(output.recent.lines.joined().utf8.count <= 2 * RecentLog.fileLimit)
        let last = try #require(messages(output).last)
        #expect(last.hasPrefix("299 ") && last.hasSuffix("word ...") && last.utf8.count < RecentLog.lineLimit)
        #expect(try StateFile(path).read()?.count ?? .max <= RecentLog.fileLimit)
    }

    @Test func anUnwritableFileLosesNothingInMemory() {
        let output = LogOutput(format: LogFormat(.json), level: .info, sink: NoSink())
        output.recent.persist(to: folder.path + "/absent/recent.log")
        output.logger("node").error("disk")
        output.flush()
        #expect(messages(output) == ["disk"])
    }
}

import Foundation
import Logging
import Testing

@testable import NodeTestSupport
@testable import Support

@Suite struct RecoverableFileTests {
    private static let saved = "valid " + String(repeating: "a", count: 40)
    private static let other = "valid " + String(repeating: "b", count: 40)
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    struct Row: Sendable {
        var file: String?
        var copy: String?
        var used: String?
        var damage: RecoverableFile.Damage?
    }

    static let rows = [
        Row(file: saved, copy: saved, used: saved),
        Row(file: other, copy: saved, used: other),
        Row(file: saved + "\n", copy: saved, used: saved + "\n"),
        Row(file: saved, used: saved),
        Row(file: "invalid"),
        Row(),
        Row(copy: saved, used: saved, damage: .missing),
        Row(file: "", copy: saved, used: saved, damage: .corrupt),
        Row(file: String(repeating: "\0", count: 46), copy: saved, used: saved, damage: .corrupt),
        Row(file: String(saved.dropLast()) + "c", copy: saved, used: saved, damage: .corrupt),
    ]

    @Test(arguments: rows)
    func choosesBetweenFileAndCopy(row: Row) throws {
        let folder = try TemporaryDirectory()
        if let text = row.file { _ = try folder.write(text, to: "state") }
        let file = RecoverableFile(folder.path + "/state", copy: row.copy.map { Array($0.utf8) }) {
            $0.starts(with: "valid".utf8)
        }
        #expect(file.bytes.map { String(decoding: $0, as: UTF8.self) } == row.used)
        #expect(file.damage == row.damage)
        file.repair(logger: logger)
        #expect((try? folder.read("state")) == (row.used ?? row.file))
        #expect((try? folder.read("state.damaged")) == (row.damage == .corrupt ? row.file : nil))
    }

    @Test(arguments: ["state", "state.copy"])
    func survivesAFlippedBitInAnyByte(name: String) async throws {
        let folder = try TemporaryDirectory()
        let file = MirroredFile<[String: Int]>(folder.path + "/state", logger: logger)
        try await file.save(["till": 41])
        let intact = try folder.read(name)
        for index in 0..<intact.utf8.count {
            var bytes = Array(intact.utf8)
            bytes[index] ^= 1
            _ = try folder.write(bytes, to: name)
            #expect(try file.read() == ["till": 41])
            #expect(try folder.read(name) == intact)
        }
    }

    @Test func reportsDamageWithoutACopy() throws {
        let folder = try TemporaryDirectory()
        let file = MirroredFile<[String: Int]>(folder.path + "/state", logger: logger)
        #expect(try file.read() == nil)
        _ = try folder.write("{", to: "state")
        #expect(throws: DecodingError.self) { try file.read() }
    }
}

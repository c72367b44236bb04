import Foundation
import Support
import Testing

@Suite final class StateFileTests: Sendable {
    private let directory = FileManager.default.temporaryDirectory.path + "/state-file-\(UUID())"
    private var file: StateFile { StateFile(directory + "/state.json") }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private func mode(of path: String) -> mode_t? {
        var status = stat()
        return lstat(path, &status) == 0 ? status.st_mode & 0o777 : nil
    }

    @Test func readsMissingFileAsNil() async throws {
        #expect(try file.read() == nil)
        #expect(try await file.load([Int].self) == nil)
    }

    @Test func createsFileAndDirectoryForOwnerOnly() throws {
        try file.write([1])
        #expect(mode(of: directory) == 0o700)
        #expect(mode(of: file.path) == 0o600)
    }

    @Test func savesJSONWithSortedKeysAndPlainSlashes() async throws {
        try await file.save(json: ["b/c": 2, "a": 1])
        #expect(try file.read() == Array(#"{"a":1,"b/c":2}"#.utf8))
        #expect(try await file.load([String: Int].self) == ["a": 1, "b/c": 2])
    }

    @Test(arguments: ["", "[1,"]) func reportsInvalidJSONAndKeepsTheFile(text: String) throws {
        try file.write(text.utf8)
        #expect(throws: DecodingError.self) { try self.file.read([Int].self) }
        #expect(try file.read() == Array(text.utf8))
    }

    @Test func doesNotTreatUnreadableFileAsMissing() throws {
        try FileManager.default.createDirectory(atPath: file.path, withIntermediateDirectories: true)
        #expect(throws: TextFileError.unreadable(file.path, code: EISDIR)) { try self.file.read() }
    }

    @Test func savesAndLoadsInCanceledTask() async throws {
        let task = Task { [file] in
            withUnsafeCurrentTask { $0?.cancel() }
            try await file.save([1, 2])
            return try await file.load()
        }
        #expect(try await task.value == [1, 2])
    }
}

import Foundation
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeRuntime
@testable import NodeTestSupport

@Suite("File watching")
struct FileWatcherTests {
    @Test func reportsChangeBeforeFirstCheck() throws {
        let folder = try TemporaryDirectory()
        let file = try folder.write("a", to: "password")
        var files = FileWatcher()
        files.add(FileWatcher.marks(of: [file]))
        _ = try folder.write("longer", to: "password")
        files.add(FileWatcher.marks(of: [file]))
        #expect((0..<3).map { _ in files.changed(FileWatcher.marks(of: [file])) } == [[], [file], []])
    }

    @Test func reportsChangeOnceAfterWritesStop() throws {
        let folder = try TemporaryDirectory()
        let (certificate, key) = (try folder.write("a", to: "c"), try folder.write("a", to: "k"))
        let link = folder.path + "/link"
        try FileManager.default.createSymbolicLink(atPath: link, withDestinationPath: "c")
        var files = FileWatcher()
        func look() -> [String] { files.changed(FileWatcher.marks(of: [link, key])) }
        #expect(look() == [])
        #expect(look() == [])
        _ = try folder.write("longer", to: "c")
        #expect(look() == [], "its key may come next")
        _ = try folder.write("longer", to: "k")
        #expect(look() == [])
        #expect(look() == [key, link].sorted())
        #expect(look() == [])
        // As secrets of Kubernetes are replaced.
        _ = try folder.write("longer", to: "new")
        try FileManager.default.removeItem(atPath: link)
        try FileManager.default.createSymbolicLink(atPath: link, withDestinationPath: "new")
        #expect(look() == [])
        #expect(look() == [link])
        try FileManager.default.removeItem(atPath: key)
        #expect(look() == [])
        #expect(look() == [key])
        #expect(FileManager.default.fileExists(atPath: certificate))
    }
}

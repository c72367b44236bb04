import ChunkStore
import Foundation
import Logging
import Support
import Synchronization
import Testing

@testable import GoModule
@testable import GoProxyCore
@testable import Hosting
@testable import ProxyTestSupport

@Suite("A module that is published")
struct ModulePublisherTests {
    private static func publishing(
        _ body: (ModulePublisher, TestNode) async throws -> Void
    ) async throws {
        try await TestNode.runningWithHosting(TestNode.Settings("off")) { node in
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let sums = try await SumDBs([], coordinator: node.coordinator, pool: node.pool, logger: logger)
            let intake = ModuleImporter(
                store: node.store, sums: sums, privateModules: try ModulePatterns(["corp.test"]),
                audit: node.audit, logger: logger)
            try await body(
                ModulePublisher(intake, content: node.hosting.content, clock: node.clock.storeClock), node)
        }
    }

    private static func publish(
        _ module: TestModule, by publisher: ModulePublisher
    ) async throws -> ModulePublisher.Outcome {
        let file = try ModuleZipWriter.unnamedFile(in: FileManager.default.temporaryDirectory.path)
        let written = module.zip.withUnsafeBytes { pwrite(file.descriptor, $0.baseAddress, $0.count, 0) }
        #expect(written == module.zip.count)
        return try await publisher.publish(
            ModuleIdentity(path: try ModulePath(module.path), version: try ModuleVersion(module.version)),
            FileSlice(file: file, range: 0..<Int64(module.zip.count))
        ).outcome
    }

    @Test func publishesAllFilesOrNoneOnConflict() async throws {
        let module = TestModule("corp.test/lib")
        try await Self.publishing { publisher, node in
            let named = NamedFiles()
            node.store.observe { event in
                if case .named(let references) = event { named.note(references) }
            }
            _ = try await Self.publish(module, by: publisher)
            #expect(named.files == ["mod", "info", "zip"])

            try await node.hosting.content.delete(.module("corp.test/lib@v1.0.0"), by: nil)
            named.forget()
            let other = TestModule("corp.test/lib", filler: 5000)
            await #expect(throws: ModulePublisher.Refusal.self) {
                _ = try await Self.publish(other, by: publisher)
            }
            #expect(named.files == [])
        }
    }

    @Test func failedPublishLeavesNoFiles() async throws {
        let module = TestModule("corp.test/lib")
        try await Self.publishing { publisher, node in
            _ = try await Self.publish(module, by: publisher)
            let zip = try #require(
                try await node.store.reference(ReferenceName("go/corp.test/lib@v1.0.0.zip")))
            try await node.hosting.content.delete(.module("corp.test/lib@v1.0.0"), by: nil)
            await #expect(throws: StoreError.self) {
                _ = try await node.hosting.content.publish(module: .module("corp.test/lib@v1.0.0"), by: nil) {
                    _ in
                    _ = try await node.store.keep(
                        module.zip, expecting: zip.digest, references: [zip], sync: false)
                    throw StoreError.noSpace
                }
            }
            #expect(try await node.store.reference(zip.name) == nil)
        }
    }

    /// The files of modules that got a name, by their kinds.
    private final class NamedFiles: Sendable {
        private let names = Mutex<[String]>([])
        var files: [String] { names.withLock { $0 } }
        func forget() { names.withLock { $0 = [] } }
        func note(_ references: [Reference]) {
            let files = references.map(\.name.text).filter { $0.hasPrefix("go/") }
                .compactMap { $0.split(separator: ".").last.map(String.init) }
            names.withLock { $0 += files }
        }
    }
}

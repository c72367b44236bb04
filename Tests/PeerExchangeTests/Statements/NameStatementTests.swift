import Foundation
import PeerExchange
import Support
import Testing

@Suite("Statement messages") struct NameStatementTests {
    private func released(_ file: String, in directory: String = "name-records") throws -> [UInt8] {
        let path = "../../Data/releases/\(directory)/\(file)"
        return Array(
            try Data(contentsOf: URL(fileURLWithPath: path, relativeTo: URL(fileURLWithPath: #filePath))))
    }

    @Test func readsAndWritesImportsAndSilences() throws {
        let silence = try released("silence", in: "0.7.0/imported-names")
        #expect(try StatementRequest(parsing: silence) == .silence(upstream: "registry.test"))
        #expect(StatementRequest.silence(upstream: "registry.test").encoded == silence)
        let bytes = try released("statement", in: "0.7.0/imported-names")
        let statement = try NameStatement(parsing: bytes, about: ReferenceName("oci/registry.test/app:prod"))
        #expect(statement.observation.isImported && statement.isSecondHand)
        #expect(statement.encoded == bytes)
    }

    @Test func readsAndWritesReleasedMessages() throws {
        let name = try ReferenceName("oci/registry.test/app:prod")
        let old = try Digest(
            parsing: "sha256:855edefc60da8c8f474ea2eca0e7b80fc69e03568d93d1fa0fecf73f03adb086")
        let new = AnswerID(
            try Digest(parsing: "sha256:37fbaff22956f582be2545237c6cf932edf3098ea551b1b715ee010966010e43"))
        for (file, request) in [("ask", StatementRequest.ask(name)), ("notice", .notice(name, new))] {
            #expect(try StatementRequest(parsing: released(file)) == request)
            #expect(try request.encoded == released(file))
        }
        let bytes = try released("statement")
        let statement = try NameStatement(parsing: bytes, about: name)
        #expect(statement.encoded == bytes)
        #expect(
            statement.isSecondHand && statement.reference.digest == old && statement.reference.size == 400)
        let observation = statement.observation
        #expect(!observation.isImported && observation.maximumAge == 40 && observation.successor == new)
        #expect(observation.replaced.count == 2 && observation.replaced.last == .notFound)
        for count in 0..<bytes.count {
            #expect(throws: WireError.self) {
                try NameStatement(parsing: Array(bytes.prefix(count)), about: name)
            }
        }
    }
}

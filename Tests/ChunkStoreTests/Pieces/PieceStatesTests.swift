import Foundation
import ServerTesting
import Support
import Testing

@testable import ChunkStore
@testable import StoreTestSupport

@Suite struct PieceStatesTests {
    private static let bytes = Array(repeatElement(Array(UInt8(0)..<251), count: 10_000).joined())
    private static let digest = Digest(of: bytes)
    private static let size = Int64(bytes.count)

    private let directory = TestDirectory()
    private let files = CountingFileSystem()

    private var path: String {
        "\(directory.path)/blobs/sha256/\(Self.digest.hex.prefix(2))/\(Self.digest.hex)"
    }

    private func fixture() throws -> [UInt8] {
        let file = URL(filePath: #filePath).appending(
            path: "../../../Data/releases/0.7.0/piece-states/states")
        return Array(try Data(contentsOf: file.standardized))
    }

    private func states() throws -> PieceStates {
        let stored = try fixture()
        return PieceStates(ends: (0..<3).map { Array(stored[$0 * 32..<$0 * 32 + 32]) })
    }

    /// Stores the blob, changes the index, and opens the store again.
    private func reopened(_ change: @escaping @Sendable (SQLiteConnection) throws -> Void = { _ in })
        async throws -> ChunkStore
    {
        let store = try await directory.open(files: files)
        try await store.publish(Self.bytes)
        try await store.index.writer.transaction { try change($0.connection) }
        await store.close()
        return try await directory.open(files: files)
    }

    private func verification(in store: ChunkStore) async throws -> FileVerification {
        try #require(try await store.object(Self.digest, comparedUpTo: 0)?.comparison)
    }

    private func waitForStates(in store: ChunkStore) async throws {
        try await waitUntil { try await store.pieceStates(of: Self.digest) == states() }
    }

    private func write(_ piece: Int, of body: [UInt8] = bytes, to ingest: Ingest) async throws {
        let range = PieceStates.range(of: piece, size: Self.size)
        let part = Array(body[Int(range.lowerBound)..<Int(range.upperBound)])
        let step = PieceStep(part, at: range.lowerBound, from: try states().start(of: piece))
        try await ingest.write(part, at: range.lowerBound, step: step)
    }

    private func expectMismatch(_ ingest: Ingest, of body: [UInt8]) async {
        await #expect(throws: StoreError.digestMismatch(expected: Self.digest, found: Digest(of: body))) {
            try await ingest.seal()
        }
    }

    @Test func anIngestSavesTheReleasedFormatUntilTheBlobIsRemoved() async throws {
        let store = try await reopened()
        func rows() async throws -> [[UInt8]] {
            try await store.index.readers.read {
                try $0.all("SELECT states FROM piece_states") { $0.blob(0) }
            }
        }
        #expect(try await rows() == [fixture()])
        #expect(try await store.pieceStates(of: Self.digest) == states())
        try await store.remove(Self.digest, because: "a test")
        #expect(try await rows().isEmpty)
        await store.close()
    }

    @Test(arguments: [[0, 1, 2], [2, 1, 0], [1, 2, 0]])
    func hashedPiecesAreNotReadAgain(order: [Int]) async throws {
        let store = try await directory.open(files: files)
        let ingest = try await store.beginIngest(expected: Self.digest, size: Self.size)
        let before = files.bytesRead
        for piece in order { try await write(piece, to: ingest) }
        _ = try await ingest.seal()
        #expect(files.bytesRead == before)
        #expect(try ingest.pieceStates == states())
        await ingest.abandon()
        await store.close()
    }

    /// The later pieces lead from the true states to the digest.
    @Test(arguments: [[0, 1, 2], [2, 1, 0]])
    func aBrokenChainProvesNothing(order: [Int]) async throws {
        var forged = Self.bytes
        forged[7] ^= 1
        let store = try await directory.open()
        let ingest = try await store.beginIngest(expected: Self.digest, size: Self.size)
        for piece in order { try await write(piece, of: forged, to: ingest) }
        await expectMismatch(ingest, of: forged)
        await store.close()
    }

    @Test func aStepDoesNotCoverTheBytesOfAnotherWriter() async throws {
        var forged = Self.bytes
        forged[1_500_000] ^= 1
        let store = try await directory.open()
        let ingest = try await store.beginIngest(expected: Self.digest, size: Self.size)
        try await ingest.write([forged[1_500_000]], at: 1_500_000)
        for piece in [2, 1, 0] { try await write(piece, to: ingest) }
        await expectMismatch(ingest, of: forged)
        await store.close()
    }

    @Test func aRangeReadsOnlyItsPiecesAndEachOnce() async throws {
        let store = try await reopened()
        let before = files.bytesRead
        for _ in 0..<2 { #expect(try await verification(in: store).allows(Self.size - 64..<Self.size)) }
        // The reads of the index count too.
        #expect(files.bytesRead - before < Self.size - 2 * PieceStates.pieceLength + 200_000)
        #expect(store.hotObject(Self.digest) == nil)
        #expect(try await verification(in: store).passes())
        #expect((Self.size..<Self.size + 200_000).contains(files.bytesRead - before))
        #expect(store.hotObject(Self.digest) != nil)
        await store.close()
    }

    @Test func aCorruptPieceIsNotAllowedAndRemovesTheBlob() async throws {
        let store = try await reopened()
        try rot(path, at: 1_500_000)
        let pending = try await verification(in: store)
        #expect(await pending.allows(0..<100))
        #expect(await !pending.allows(1_100_000..<1_100_001))
        #expect(try await store.bytes(Self.digest) == nil)
        // A slow reader of the corrupt file does not condemn its replacement.
        try await store.publish(Self.bytes)
        #expect(await !pending.passes())
        #expect(try await store.bytes(Self.digest) == Self.bytes)
        await store.close()
    }

    @Test func wrongStatesAreReplacedAndTheBlobStays() async throws {
        let wrong = PieceStates(ends: [[UInt8](repeating: 1, count: 32)] + (try states().ends.dropFirst()))
        let store = try await reopened { connection in
            try connection.setPieceStates(wrong, ofBlob: try #require(try connection.blob(Self.digest)).id)
        }
        #expect(try await store.pieceStates(of: Self.digest) == wrong)
        #expect(try await verification(in: store).allows(0..<100))
        try await waitForStates(in: store)
        #expect(try await store.bytes(Self.digest) == Self.bytes)
        await store.close()
    }

    @Test(arguments: [false, true])
    func theScrubRepairsStatesInOnePass(areMissing: Bool) async throws {
        let wrong = PieceStates(ends: [[UInt8](repeating: 1, count: 32)] + (try states().ends.dropFirst()))
        let store = try await reopened { connection in
            try connection.setPieceStates(wrong, ofBlob: try #require(try connection.blob(Self.digest)).id)
            if areMissing { try connection.run("DELETE FROM piece_states") }
        }
        let before = files.bytesRead
        #expect(try await store.scrub().damaged.isEmpty)
        #expect((Self.size..<Self.size + 200_000).contains(files.bytesRead - before))
        #expect(try await store.pieceStates(of: Self.digest) == states())
        try rot(path, at: 1_500_000)
        #expect(try await store.scrub().damaged.map(\.digest) == [Self.digest])
        await store.close()
    }

    @Test(arguments: ["DELETE FROM piece_states", "UPDATE piece_states SET states = zeroblob(104)"])
    func theFirstVerificationAddsMissingStates(change: String) async throws {
        let store = try await reopened { try $0.run(change) }
        #expect(try await store.pieceStates(of: Self.digest) == nil)
        let pending = try await verification(in: store)
        #expect(await pending.passes() && !pending.isPiecewise)
        try await waitForStates(in: store)
        await store.close()
    }
}

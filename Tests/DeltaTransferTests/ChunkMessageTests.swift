import Foundation
import GoModule
import HTTPFront
import LayerDelta
import OCI
import ServerTesting
import Support
import Testing

@testable import DeltaTransfer

@Suite("Messages about chunks")
struct ChunkMessageTests {
    private static let query: [UInt8] = [0xfb, 0xff, 0xfe, 0x01]

    private let layer: LayerName
    private let zip: LayerName

    init() throws {
        layer = try Self.name("oci/registry.test/app@", "new")
        zip = try Self.name("go/example.com/lib@v1.0.0.zip", "old")
    }

    private static func name(_ text: String, _ content: String) throws -> LayerName {
        let digest = Digest(of: Array(content.utf8))
        if let repository = RepositoryKey(text)?.value { return LayerName(repository, digest) }
        return LayerName(try #require(ModuleFile(zip: try ReferenceName(text))), digest)
    }

    private func fixture(_ name: String) throws -> [UInt8] {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        return Array(try Data(contentsOf: tests.appending(path: "Data/releases/chunk-messages/\(name)")))
    }

    private func request(_ effort: DeltaEncoder.Effort) -> DeltaRequest {
        DeltaRequest(target: layer, bases: [], effort: effort)
    }

    private func route(_ query: String) throws -> DeltaRoute {
        try DeltaRoute(Request(method: .get, target: "/v2/app/_deltas/\(layer.digest)", query: query))
    }

    @Test func releasedMessagesAreReadAndWritten() throws {
        let summary = Array("summary".utf8)
        let messages: [String: PeerDeltaMessage] = [
            "summary-request": .delta(request(.normal), .summary),
            "chunks-request": .delta(request(.high), .chunks(Self.query, 65536..<66536)),
            "similar-request": .similar(to: layer, size: 3_000_000, includesPrivate: true, summary: summary),
        ]
        for (name, message) in messages {
            let bytes = try fixture(name)
            #expect(try PeerDeltaMessage(parsing: bytes) == message && message.encoded == bytes, "\(name)")
        }
        let blobs = try [SimilarBlob](parsing: fixture("similar-reply"))
        #expect(blobs == [SimilarBlob(name: zip, size: 70000, isPublic: true)])
        #expect(try DeltaStatus(parsing: fixture("summary-status")) == .summary(summary))
        #expect(try ChunkReply(parsing: fixture("chunks-reply")) == .ready(Array("answer".utf8)))
    }

    @Test(arguments: [
        DeltaAction.summary, .chunks(query, 0..<1 << 20), .chunks([7], 5..<9),
        .chunks([7, 8], 9..<9 + 1 << 20),
    ])
    func aQueryIsReadBack(action: DeltaAction) throws {
        #expect(try route(DeltaRoute.query(request(.high), action) { _ in "app" }).action == action)
    }

    @Test(arguments: [
        "chunks=A", "chunks=A%20AA", "chunks=AAAA&from=9&end=9", "chunks=AAAA&from=99999999",
        "chunks=" + String(repeating: "A", count: 5336),
    ])
    func aBadQueryIsRefused(query: String) {
        #expect(throws: (any Error).self) { try route(query) }
    }

    @Test func partsOfDifferentRepliesAreDetected() throws {
        let (first, second) = (
            ChunkReply.ready([1, 2, 3, 4]).encoded, ChunkReply.ready([1, 2, 3, 5]).encoded
        )
        #expect(try ChunkReply.size(startingWith: Array(first.prefix(8))) == nil)
        #expect(try ChunkReply.size(startingWith: Array(first.prefix(9))) == Int64(first.count))
        let mixed: [UInt8] = Array(first[..<10]) + Array(second[10...])
        #expect(throws: WireError.self) { try ChunkReply(parsing: mixed) }
        #expect(throws: WireError.self) {
            try ChunkReply.size(startingWith: [5] + Array(repeating: 255, count: 8))
        }
    }

    @Test func mutatedMessagesAreRefusedOrRoundTrip() throws {
        let names = ["summary-request", "chunks-request", "similar-request", "similar-reply", "chunks-reply"]
        let seeds = try names.map(fixture) + [Array("padding=0&chunks=-__-AQ&from=70000&end=90000".utf8)]
        var random = SeededRandom(seed: 94)
        for _ in 0..<(ProcessInfo.processInfo.environment["EDGENODE_SOAK"] == "1" ? 2_000_000 : 5000) {
            var bytes = seeds.randomElement(using: &random) ?? []
            for _ in 0...Int.random(in: 0..<3, using: &random) {
                bytes[Int.random(in: bytes.indices, using: &random)] = UInt8.random(
                    in: 0...255, using: &random)
            }
            if Int.random(in: 0..<4, using: &random) == 0 {
                bytes.removeLast(Int.random(in: 0...bytes.count, using: &random))
            }
            if let message = try? PeerDeltaMessage(parsing: bytes) {
                #expect(try PeerDeltaMessage(parsing: message.encoded) == message)
            }
            if let blobs = try? [SimilarBlob](parsing: bytes) {
                #expect(try [SimilarBlob](parsing: blobs.encoded) == blobs)
            }
            if let reply = try? ChunkReply(parsing: bytes) {
                #expect(try ChunkReply(parsing: reply.encoded) == reply)
            }
            if let size = try? ChunkReply.size(startingWith: bytes) { #expect(size <= ChunkReply.sizeLimit) }
            if case .chunks(_, let range)? = try? route(String(decoding: bytes, as: UTF8.self)).action {
                #expect((1...Int(DeltaAction.chunkPartLimit)).contains(range.count))
            }
        }
    }

    /// The target, the base, and whether a private base is allowed with a peer and with a parent.
    private static let privateBases: [(String, String, Bool, Bool)] = [
        ("oci/a.test/app@", "oci/a.test/app@", true, true),
        ("oci/a.test/app@", "oci/a.test/other@", false, true),
        ("oci/a.test/app@", "oci/b.test/app@", false, false),
        ("oci/a.test/app@", "go/a.test/lib@v1.0.0.zip", false, false),
        ("go/a.test/lib@v1.0.1.zip", "go/a.test/lib@v1.0.0.zip", true, true),
        ("go/a.test/lib@v1.0.1.zip", "go/a.test/other@v1.0.0.zip", false, false),
        ("go/a.test/lib@v1.0.1.zip", "oci/a.test/app@", false, false),
    ]

    @Test(arguments: privateBases)
    func privateContentSuppliesOnlyItsOwnRelatives(target: String, base: String, peer: Bool, parent: Bool)
        throws
    {
        let (target, base) = (try Self.name(target, "new"), try Self.name(base, "old"))
        for (isFromUpstream, isAllowed) in [(false, peer), (true, parent)] {
            let ofPrivate = BaseTrust(target: target, includesPrivate: true, isFromUpstream: isFromUpstream)
            let ofPublic = BaseTrust(target: target, includesPrivate: false, isFromUpstream: isFromUpstream)
            #expect(ofPrivate.allows(base, isPublic: false) == isAllowed)
            #expect(!ofPublic.allows(base, isPublic: false) && ofPublic.allows(base, isPublic: true))
        }
    }
}

import ChunkStore
import FetchPlanning
import Foundation
import Gossip
import PeerExchange
import Support
import Testing

/// Numbers at the end of what 64 bits hold, where a sum would stop the process.
@Suite("Out-of-range values from peers")
struct HostileNumberTests {
    private let digest = try! Digest(.sha256, bytes: [UInt8](repeating: 7, count: 32))

    private func found(size: Int64?, present: [Range<Int64>]) -> [UInt8] {
        let metadata = ContentMetadata(
            digest: digest, size: size, access: .public, verified: .notApplicable,
            origin: .upstream("a test"),
            learned: Date(timeIntervalSince1970: 0), checked: Date(timeIntervalSince1970: 0))
        return FindResponse(
            metadata: metadata, transfer: .digest(digest), isComplete: false, present: present
        ).encoded
    }

    @Test(arguments: [Int64.max, .max - 1, 1 << 62, (1 << 50) + 1] as [Int64])
    func rejectsReplyWithExcessiveBodySize(_ size: Int64) {
        #expect(throws: WireError.self) { _ = try FindResponse(parsing: found(size: size, present: [])) }
        #expect(PieceList.pieceCount(of: size) > PieceList.pieceLimit)
    }

    @Test func rejectsByteRunBeyondMaximumBodySize() throws {
        for present in [
            [Int64.max - 1..<Int64.max], [0..<Int64.max], [0..<1 << 62, (1 << 62) + 1..<Int64.max],
        ] {
            #expect(throws: WireError.self) {
                _ = try FindResponse(parsing: found(size: 10, present: present))
            }
        }
        let widest: [Range<Int64>] = [0..<1, 1 << 49..<1 << 50]
        let known = try FindResponse(parsing: found(size: 1 << 50, present: widest))
        #expect(known.present == widest)
        // What passes the decoder does no harm to who counts it.
        var plan = FetchPlan(size: 5 << 20)
        let node = try NodeKey.generate().id
        plan.add(SourceEstimate(.member(node), .neighbor))
        let noted = plan.note(known.present, at: node)
        #expect(!noted)
    }

    @Test func rejectsPieceListPartForOversizedBody() {
        for size in [Int64.max, .max - PeerExchange.pieceLength + 1, -1, 1 << 60] {
            var writer = WireWriter()
            TransferKey.digest(digest).write(to: &writer)
            writer.write(size)
            writer.write([UInt8](repeating: 1, count: NodeID.byteCount))
            writer.write(UInt32.max)
            writer.writeNumber(0)
            writer.write([UInt8](repeating: 1, count: NodeKey.signatureByteCount))
            #expect(throws: WireError.self, "\(size)") {
                var reader = WireReader(writer.bytes)
                _ = try PieceList.Part(from: &reader)
            }
        }
    }

    @Test func countsPiecesForValidSizes() {
        for (size, count) in [
            (Int64(0), 0), (1, 1), ((1 << 20) - 1, 1), (1 << 20, 1), ((1 << 20) + 1, 2), (1 << 40, 1 << 20),
        ] { #expect(PieceList.pieceCount(of: size) == count) }
    }

    @Test func rejectsRequestWithOverflowingRange() {
        var writer = WireWriter()
        writer.write(UInt8(3))
        ContentRequest(.blob(digest)).write(to: &writer)
        TransferKey.digest(digest).write(to: &writer)
        writer.write(Int64.max)
        writer.write(UInt32(1))
        #expect(throws: WireError.self) { _ = try PeerRequest.decode(writer.bytes) }
    }

    @Test(
        arguments: [
            ("/v2/app/blobs/a?ns=b", 1 << 50, 1 << 20, true), ("/a\nb", 0, 1, false), ("/ä", 0, 1, false),
            ("a", 0, 1, false), ("/a", .max, 1, false), ("/a", -1, 1, false), ("/a", 0, 0, false),
            ("/a", 0, (1 << 20) + 1, false),
        ] as [(String, Int64, Int64, Bool)])
    func enforcesHTTPAndBodyLimitsOnParentRequests(target: String, offset: Int64, count: Int64, isTaken: Bool)
    {
        let request = PeerRequest.tunnel(TunneledRequest(target, offset: offset, count: count))
        #expect((try? PeerRequest.decode(request.encoded)) == (isTaken ? request : nil))
    }

    @Test(arguments: [9, 11, 12, 13] as [UInt8])
    func reportsRetiredChunkCallsAsUnsupported(type: UInt8) throws {
        #expect(
            try PeerRequest.decode(
                [type] + PeerRequest.recipe(ContentRequest(.blob(digest)), digest).encoded.dropFirst()) == nil
        )
    }

    @Test func innerStreamRecipesRequireAdvertisedSupport() throws {
        let ask = ContentRequest(.blob(digest))
        let request = PeerRequest.recipe(ask, digest, upTo: 3)
        #expect(try PeerRequest.decode(request.encoded) == request)
        #expect(try PeerRequest.decode(request.encoded.dropLast()) == .recipe(ask, digest))
    }
}

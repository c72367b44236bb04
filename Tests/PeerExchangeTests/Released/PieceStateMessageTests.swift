import Foundation
import Gossip
import PeerExchange
import Support
import Testing

@Suite struct PieceStateMessageTests {
    private func url(_ name: String) -> URL {
        URL(filePath: #filePath).appending(path: "../../../Data/releases/0.7.0/piece-states/\(name)")
            .standardized
    }

    private func fixture(_ name: String) throws -> [UInt8] { Array(try Data(contentsOf: url(name))) }

    @Test func theReleasedMessagesKeepTheirMeaning() throws {
        let (nodes, stored) = (try ReleasedNodes(), try fixture("states"))
        let states = (0..<3).map { Array(stored[$0 * 32..<$0 * 32 + 32]) }
        let (digest, signer) = (try Digest(.sha256, bytes: states[2]), nodes.members[0])
        let find = PeerRequest.find(
            ContentRequest(.blob(digest)), knownBytes: 0, knownPieces: 0, timeout: 0, wantsBytes: false,
            wantsStates: true)
        let empty = PieceList(transfer: .digest(digest), size: 2_510_000, signer: signer.id, kind: .states)
        var list = empty
        for state in states { list.append(state) }
        let found = FindResponse(
            metadata: ContentMetadata(
                digest: digest, size: list.size, access: .public, verified: .verified,
                origin: .upstream("registry.sample.test"), learned: ReleasedNodes.time,
                checked: ReleasedNodes.time),
            transfer: list.transfer, isComplete: true, present: [0..<list.size],
            pieces: list.part(from: 0, in: nodes.cluster, key: signer.key))
        #expect(try PeerRequest.decode(fixture("find")) == find && find.encoded == fixture("find"))
        #expect(try FindResponse(parsing: fixture("found")) == found && found.encoded == fixture("found"))

        // The signature covers the kind of the list.
        var writer = WireWriter()
        found.pieces?.write(to: &writer)
        for kind in [PieceList.Kind.states, .hashes] {
            var reader = WireReader(writer.bytes)
            var read = PieceList(transfer: list.transfer, size: list.size, signer: signer.id, kind: kind)
            let isTaken = read.extend(with: try PieceList.Part(from: &reader, kind: kind), in: nodes.cluster)
            #expect(isTaken == (kind == .states))
        }
    }
}

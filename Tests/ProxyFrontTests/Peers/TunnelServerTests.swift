import Foundation
import Gossip
import HTTPFront
import NIOCore
import PeerExchange
import PullThrough
import Support
import Synchronization
import Testing

/// What a parent answers a member that fetches through it.
@Suite("Tunnel server responses") struct TunnelServerTests {
    /// Gives these parts.
    private final class Parts: BodyProducer {
        private let left: Mutex<[BodyPart]>
        init(_ parts: [BodyPart]) { left = Mutex(parts) }
        func next() async throws -> BodyPart? { left.withLock { $0.isEmpty ? nil : $0.removeFirst() } }
        func cancelled() {}
    }

    private final class Front: Responder {
        private let parts: [BodyPart]
        let range = Mutex<String?>(nil)

        init(_ parts: [BodyPart]) { self.parts = parts }

        func respond(to request: Request) -> Answer {
            range.withLock { $0 = request.headers["Range"] }
            return .now(Response(status: .ok, body: .stream(length: nil, Parts(parts))))
        }
    }

    @Test func distinguishesFullReadsFromRangeReads() async throws {
        let front = Front([.bytes(ByteBuffer(repeating: 1, count: 9000))])
        let members = TunnelServer(secret: "secret") { _ in front }
        let node = PeerIdentity(id: try NodeKey.generate().id, zone: .standard, roles: [])
        for (offset, field, range) in [
            (0, nil, nil), (0, "bytes=7-9", nil), (500, nil, "bytes=500-1499"),
            (500, "bytes=500-", "bytes=500-"), (500, "bytes=1-2", "bytes=500-1499"),
        ] as [(Int64, String?, String?)] {
            let fields = field.map { [TunneledRequest.Field("Range", $0)] } ?? []
            let reply = await members.answer(
                TunneledRequest("/body", offset: offset, count: 1000, fields: fields), for: node)
            #expect(reply.body.count == 1000)
            #expect(front.range.withLock { $0 } == range, "\(offset) \(field ?? "")")
        }
    }

    /// Of a body under way one part may be all that has come. Here most of it cannot even be read.
    @Test func readsOnlyRequestedPartOfBody() async throws {
        let bytes = (0..<200_000).map { UInt8(truncatingIfNeeded: $0 / 7) }
        let path = FileManager.default.temporaryDirectory.appending(path: "edgenode-\(UUID().uuidString)")
            .path
        defer { try? FileManager.default.removeItem(atPath: path) }
        try Data(bytes).write(to: URL(filePath: path))
        let file = OpenFile(owning: open(path, O_RDONLY | O_CLOEXEC))
        let parts: [BodyPart] = [
            .bytes(ByteBuffer(bytes: bytes[..<1000])),
            .file(FileSlice(file: file, range: 1000..<1 << 40)),
        ]
        let front = TunnelServer(secret: "secret") { _ in Front(parts) }
        let node = PeerIdentity(id: try NodeKey.generate().id, zone: .standard, roles: [])
        for (offset, count) in [(0, 65_536), (500, 65_536), (70_000, 100_000)] {
            let asked = TunneledRequest("/body", offset: Int64(offset), count: Int64(count))
            let reply = await front.answer(asked, for: node)
            #expect(reply.status == 200)
            #expect(reply.body == Array(bytes[offset..<offset + count]), "from \(offset)")
        }
    }
}

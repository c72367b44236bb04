import FleetRelay
import Gossip
import Support
import Testing

@testable import NodeTestSupport

struct SealedRequestTests {
    private typealias Frame = SealedResponse.Reader.Frame

    private func fixture(_ name: String) throws -> [UInt8] {
        try corpusFile("../Data/releases/sealed-request/\(name)")
    }

    private func key(_ byte: UInt8) throws -> NodeKey {
        try #require(try NodeKey(seedBytes: Array(repeating: byte, count: 32)))
    }

    /// Passes the bytes one at a time.
    private func frames(in bytes: [UInt8], secret: [UInt8]) throws -> [Frame] {
        var reader = SealedResponse.Reader(secret: secret)
        var frames: [Frame] = []
        for byte in bytes {
            reader.append([byte])
            while let frame = try reader.next() { frames.append(frame) }
        }
        return frames
    }

    @Test(arguments: [1, 2] as [UInt8])
    func eachHeadOfficeNodeOpensTheReleasedRequest(seed: UInt8) throws {
        var expected = SealedRequest(path: "/api/v1/fleet/diagnostics", login: "edgenode_site_example")
        expected.method = .post
        expected.query = "id=7"
        expected.body = Array("answer".utf8)
        let opened = try #require(try SealedRequest.open(fixture("request"), with: key(seed)))
        #expect(opened.request == expected)
        let response = try frames(in: fixture("response"), secret: opened.secret)
        #expect(response == [.status(200), .part(Array("o".utf8)), .part(Array("k\n".utf8)), .end])
    }

    @Test func aParentCannotOpenARequest() throws {
        let request = SealedRequest(path: "/api/v1/sites/self", login: "edgenode_site_example")
        let sealed = try request.sealed(for: [key(1).id])
        #expect(try SealedRequest.open(sealed.bytes, with: key(1))?.request == request)
        #expect(try SealedRequest.open(sealed.bytes, with: key(3)) == nil)
        #expect(!sealed.bytes.contains(Array(request.login.utf8)))
    }

    @Test func noChangedByteOfARequestIsAccepted() throws {
        let office = try key(1)
        let request = SealedRequest(path: "/api/v1/sites/self", login: "edgenode_site_example")
        let bytes = try request.sealed(for: [office.id]).bytes
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 1
            #expect((try? SealedRequest.open(changed, with: office)) == nil, "byte \(index)")
        }
    }

    @Test func aChangedOrForeignResponseNeverEnds() throws {
        let secret = Array(UInt8(0)..<32)
        let bytes = try fixture("response")
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 1
            #expect((try? frames(in: changed, secret: secret))?.last != .end, "byte \(index)")
        }
        #expect(throws: WireError.self) { try frames(in: bytes, secret: secret.reversed()) }
    }

    @Test func aLargePartIsSplitIntoFrames() throws {
        let secret = Array(UInt8(0)..<32)
        let body = (0..<40_000).map { UInt8(truncatingIfNeeded: $0) }
        var writer = SealedResponse.Writer(secret: secret)
        var reader = SealedResponse.Reader(secret: secret)
        reader.append(writer.head(status: 403))
        reader.append(writer.part(body))
        reader.append(writer.end())
        #expect(try reader.next() == .status(403))
        var received: [UInt8] = []
        while case .part(let part) = try reader.next() { received += part }
        #expect(received == body)
    }

    @Test func aLineFeedInTheLoginIsRefused() throws {
        let bytes = try SealedRequest(path: "/", login: "a\r\nb").sealed(for: [key(1).id]).bytes
        #expect(throws: WireError.self) { try SealedRequest.open(bytes, with: key(1)) }
    }
}

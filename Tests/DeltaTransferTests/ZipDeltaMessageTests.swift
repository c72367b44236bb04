import Foundation
import GoModule
import Support
import Testing

@testable import DeltaTransfer

@Suite("Messages about the deltas of module zips")
struct ZipDeltaMessageTests {
    private let zip: ModuleFile
    private let request: DeltaRequest

    init() throws {
        let zips = try ["v2.0.1+incompatible", "v2.0.0+incompatible", "v1.0.0-RC1"].compactMap {
            ModuleFile(zip: try ReferenceName("go/corp.example/Lib@\($0).zip"))
        }
        try #require(zips.count == 3)
        let names = zips.map { LayerName($0, Digest(of: Array($0.name.text.utf8))) }
        (zip, request) = (
            zips[0], DeltaRequest(target: names[0], bases: Array(names[1...]), effort: .high, format: .v2)
        )
    }

    @Test func messagesRoundTrip() throws {
        var offer = request
        offer.target = LayerName(zip, ZipDeltaRoute.unknownDigest)
        offer.poll = StatusPoll(briefFor: .background)
        for route in [
            ZipDeltaRoute.describe, .describeWithStatus(offer), .delta(request, .status(after: 7)),
            .delta(request, .bytes(0..<9)),
        ] {
            #expect(try ZipDeltaRoute(zip, query: route.query) == route)
        }
        let message = PeerDeltaMessage.delta(request, .bytes(3..<9))
        #expect(try PeerDeltaMessage(parsing: message.encoded) == message)
        #expect(try ZipDeltaRoute(zip, query: "go-get=1") == nil)
    }

    @Test func releasedDescriptionIsRead() throws {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let bytes = Array(try Data(contentsOf: tests.appending(path: "Data/releases/zip-delta/description")))
        let expected = ZipDescription.stored(
            try Digest(parsing: "sha256:ea1bf0f35028830ecf153e055a85b3cd5a3358f36a57b23a3a101258eb2a6f1c"),
            size: 818_787)
        #expect(try ZipDescription(parsing: bytes) == expected)
        #expect(expected.encoded == bytes)
    }

    @Test func mutatedMessagesAreRejectedOrRoundTrip() throws {
        func mutations(_ bytes: [UInt8]) -> [[UInt8]] {
            var all = bytes.indices.map { Array(bytes[..<$0]) }
            for index in bytes.indices {
                for byte in Array("@%&/9".utf8) + [0, 255] {
                    all.append(bytes)
                    all[all.count - 1][index] = byte
                }
            }
            return all
        }
        for bytes in mutations(Array(ZipDeltaRoute.delta(request, .bytes(0..<9)).query.utf8)) {
            guard let route = try? ZipDeltaRoute(zip, query: String(decoding: bytes, as: UTF8.self)) else {
                continue
            }
            #expect(try ZipDeltaRoute(zip, query: route.query) == route)
        }
        for bytes in mutations(PeerDeltaMessage.delta(request, .bytes(3..<9)).encoded) {
            guard let message = try? PeerDeltaMessage(parsing: bytes) else { continue }
            #expect(try PeerDeltaMessage(parsing: message.encoded) == message)
        }
        for bytes in mutations(ZipDescription.stored(request.target.digest, size: 1 << 40).encoded) {
            guard let description = try? ZipDescription(parsing: bytes) else { continue }
            #expect(try ZipDescription(parsing: description.encoded) == description)
        }
    }
}

import ChunkStore
import CopyPlacement
import Foundation
import PullThrough
import Support
import Testing
import ZoneCopies

@Suite struct CopyMessageTests {
    private func fixture(_ name: String) throws -> [UInt8] {
        let directory = URL(filePath: #filePath).appending(path: "../../../Data/releases/copy-offers")
        return Array(try Data(contentsOf: directory.appending(path: name).standardized))
    }

    @Test func theReleasedMessagesKeepTheirMeaning() throws {
        let never = Date(timeIntervalSince1970: 0)
        let zip = Reference(
            name: try ReferenceName("go/example.com/m@v1.0.0.zip"), digest: Digest(of: "zip".utf8),
            size: 3000,
            learned: never, checked: never, origin: .upstream("proxy.test"), contentType: "application/zip",
            verified: .verified, access: .public)
        let offer = CopyOffer(
            id: 7, reason: .new, heads: [CopiedTreeHead(database: "sum.test", note: Array("note".utf8))],
            items: [CopyOffer.Item(zip, idle: .seconds(90))])
        let requests: [String: CopyRequest] = [
            "offer": .offer(offer, isBusy: true),
            "withdrawal": .withdrawal([9]),
        ]
        for (name, request) in requests {
            #expect(try CopyRequest(parsing: fixture(name) + [42]) == request)
            #expect(try request.encoded == fixture(name))
        }
        let result = CopyResult(
            room: CopyRoom(free: -4096, surplus: 1000, duplicate: 2000),
            outcomes: [.stored, .held, .superseded, .arriving, .noRoom, .refused, .failed])
        #expect(try CopyResult(parsing: fixture("result") + [42]) == result)
        #expect(try result.encoded == fixture("result"))
    }

    /// Sets each byte of the messages to several values, and cuts them at each position.
    @Test func aMutatedMessageIsRejectedOrSurvivesEncoding() throws {
        let poll = CopyRequest.poll(id: 1, isBusy: false).encoded
        for original in try ["offer", "withdrawal", "result"].map(fixture) + [poll] {
            for index in original.indices {
                let mutations = ([0, 1, 2, 3, 4, 0x2f, 0x7f, 0x80, 0xc3, 0xff] as [UInt8]).map {
                    original[..<index] + [$0] + original[(index + 1)...]
                }
                for bytes in (mutations + [original[..<index]]).map({ Array($0) }) {
                    if let request = try? CopyRequest(parsing: bytes) {
                        #expect(try CopyRequest(parsing: request.encoded) == request)
                    }
                    if let result = try? CopyResult(parsing: bytes) {
                        #expect(try CopyResult(parsing: result.encoded) == result)
                    }
                }
            }
        }
    }
}

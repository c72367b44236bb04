import ChunkStore
import CopyPlacement
import Foundation
import Testing
import ZoneCopies

@Suite struct UseMessageTests {
    private let use = ContentUse(last: -90_000, count: 2.5)

    private func fixture(_ name: String) throws -> [UInt8] {
        let directory = URL(filePath: #filePath).appending(path: "../../../Data/releases/0.7.0/uses")
        return Array(try Data(contentsOf: directory.appending(path: name).standardized))
    }

    @Test func theReleasedMessagesKeepTheirMeaning() throws {
        var room = CopyRoom(
            free: -4096, surplus: 1000, duplicate: 2000, victim: .init(use: use, standing: .secondary))
        let result = try CopyResult(parsing: fixture("result") + [42])
        #expect(result.room == room)
        #expect(try result.encoded == fixture("result"))

        room.lacking = 3000
        room.ranksByValue = true
        var declaration = StoreDeclaration(capacity: 1 << 30, isSteady: true, room: room)
        declaration.hasOutage = true
        let requests: [String: ProfileRequest] = [
            "exchange": .exchange(declaration),
            "uses": .uses([.init(item: 9, use: use)]),
        ]
        for (name, request) in requests {
            #expect(try ProfileRequest(parsing: fixture(name) + [42]) == request)
            #expect(try request.encoded == fixture(name))
        }

        let request = try #require(try CopyRequest(parsing: fixture("offer") + [42]))
        #expect(try request.encoded == fixture("offer"))
        guard case .offer(let offer, _) = request else { throw CancellationError() }
        #expect(offer.items.map(\.use) == [use])
    }

    /// Sets each byte of the messages to each value, and cuts them at each position.
    @Test(arguments: ["exchange", "uses", "offer", "result"])
    func aMutatedMessageIsRejectedOrSurvivesEncoding(name: String) throws {
        let original = try fixture(name)
        for index in original.indices {
            let mutations = (UInt8.min...UInt8.max).map {
                original[..<index] + [$0] + original[(index + 1)...]
            }
            for bytes in (mutations + [original[..<index]]).map({ Array($0) }) {
                if let request = try? ProfileRequest(parsing: bytes) {
                    #expect(try ProfileRequest(parsing: request.encoded) == request)
                }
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

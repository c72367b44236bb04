import CopyPlacement
import Foundation
import Testing
import ZoneCopies

@Suite struct ProfileMessageTests {
    private func fixture(_ name: String) throws -> [UInt8] {
        let directory = URL(filePath: #filePath).appending(path: "../../../Data/releases/store-profiles")
        return Array(try Data(contentsOf: directory.appending(path: name).standardized))
    }

    @Test func theReleasedMessagesKeepTheirMeaning() throws {
        let room = CopyRoom(free: -4096, surplus: 1000, duplicate: 2000)
        let request = ProfileRequest.exchange(StoreDeclaration(capacity: 1 << 30, isSteady: true, room: room))
        #expect(try ProfileRequest(parsing: fixture("exchange") + [42]) == request)
        #expect(try request.encoded == fixture("exchange"))
        // Release 0.7.0 asks for a share of the survival figure, and accepts that there is none.
        #expect(try ProfileRequest(parsing: [3]) == nil)
    }

    @Test func aRequestForTooMuchPaddingIsRejected() {
        #expect(throws: (any Error).self) {
            try ProfileRequest(parsing: ProfileRequest.padding(2 << 20).encoded)
        }
    }

    /// Sets each byte of the messages to each value, and cuts them at each position.
    @Test func aMutatedMessageIsRejectedOrSurvivesEncoding() throws {
        for original in [try fixture("exchange"), ProfileRequest.padding(300).encoded] {
            for index in original.indices {
                let mutations = (UInt8.min...UInt8.max).map {
                    original[..<index] + [$0] + original[(index + 1)...]
                }
                for bytes in (mutations + [original[..<index]]).map({ Array($0) }) {
                    if let request = try? ProfileRequest(parsing: bytes) {
                        #expect(try ProfileRequest(parsing: request.encoded) == request)
                    }
                }
            }
        }
    }
}

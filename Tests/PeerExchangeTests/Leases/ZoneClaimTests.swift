import FetchPlanning
import Foundation
import Gossip
import PeerExchange
import Support
import Testing

@Suite struct ZoneClaimTests {
    private func fixture(_ name: String) throws -> [UInt8] {
        let file = URL(filePath: #filePath).appending(path: "../../../Data/releases/zone-claims/\(name)")
        return Array(try Data(contentsOf: file.standardized))
    }

    @Test func theReleasedMessagesKeepTheirMeaning() throws {
        var claim = ZoneClaim(InventoryID(rawValue: 0x0102_0304_0506_0708), serial: 9)
        (claim.state, claim.pace, claim.isRenewal) = (.yielding, .background, true)
        (claim.window, claim.limit) = (.milliseconds(100), .seconds(1))
        claim.distance = UpstreamDistance(hops: 3, roundTrip: .milliseconds(20))
        #expect(try ZoneClaim(parsing: fixture("claim") + [42]) == claim)
        #expect(try claim.encoded == fixture("claim"))

        let answer = ZoneAnswer(
            position: 2, isContested: true,
            ahead: [
                try LeaseSite(2, hops: 3, milliseconds: 20).fetcher(),
                try LeaseSite(1, hops: 2, milliseconds: 10).fetcher(pace: .limited, isActive: false),
            ], rival: try LeaseSite(3, hops: 2, milliseconds: 5).fetcher(pace: .background))
        #expect(try ZoneAnswer(parsing: fixture("answer") + [42]) == answer)
        #expect(try answer.encoded == fixture("answer"))
    }

    @Test func aLongWaitOrListIsRejected() throws {
        let claim = try fixture("claim")
        #expect(throws: WireError.self) {
            try ZoneClaim(parsing: claim[..<16] + [0xb9, 0x17] + claim[18...])
        }
        let ahead = Array(repeating: try LeaseSite(1, hops: 2).fetcher(), count: ZoneAnswer.aheadLimit + 1)
        #expect(throws: WireError.self) { try ZoneAnswer(parsing: ZoneAnswer(ahead: ahead).encoded) }
    }

    @Test func aMutatedMessageIsRejectedOrSurvivesEncoding() throws {
        try mutate("claim", ZoneClaim.init(parsing:), \.encoded)
        try mutate("answer", ZoneAnswer.init(parsing:), \.encoded)
    }

    /// Cuts a message at each position, and flips each of its bits.
    private func mutate<Message: Equatable>(
        _ name: String, _ parse: ([UInt8]) throws -> Message, _ encode: (Message) -> [UInt8]
    ) throws {
        let original = try fixture(name)
        for index in original.indices {
            #expect((try? parse(Array(original[..<index]))) == nil)
            for bit in 0..<8 {
                var bytes = original
                bytes[index] ^= 1 << bit
                guard let message = try? parse(bytes) else { continue }
                #expect(try parse(encode(message)) == message)
            }
        }
    }
}

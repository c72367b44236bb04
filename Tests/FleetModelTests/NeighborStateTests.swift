import FleetModel
import Support
import Testing

@Suite struct NeighborStateTests {
    private func fixture() throws -> [UInt8] {
        let tests = "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        return try #require(try StateFile("\(tests)/Data/releases/site-rollback/state.json").read())
    }

    @Test func readsAndWritesTheReleasedFormat() throws {
        let state = try NeighborState(parsing: try fixture())
        let standing = try #require(state.rollouts["till"]?.standing)
        #expect(standing.rollback == SiteRelease.Order(newest: 1_798_855_200, time: 1_798_855_500))
        #expect(state.profile?.timeZone == "Europe/Oslo")
        #expect(try JSONCoding.encode(state) == (try fixture()))
    }

    @Test(arguments: [("kiosk", "../kiosk"), ("kiosk", "a&b=c"), ("1798855400", "9223372036854775807")])
    func refusesInvalidNamesAndTimes(valid: String, invalid: String) throws {
        let text = String(decoding: try fixture(), as: UTF8.self).replacing(valid, with: invalid)
        #expect(throws: WireError.self) { try NeighborState(parsing: Array(text.utf8)) }
    }
}

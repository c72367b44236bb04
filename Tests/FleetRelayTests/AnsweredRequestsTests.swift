import FleetRelay
import Testing

struct AnsweredRequestsTests {
    @Test func recognizesACopyAfterManyRequestsOfAnotherNode() {
        var answered = AnsweredRequests()
        let isNew = answered.note(secret: [1, 1], of: "shop")
        let others = (0...UInt8.max).map { answered.note(secret: [$0], of: "other") }
        let isCopyNew = answered.note(secret: [1, 1], of: "shop")
        #expect(isNew && !others.contains(false) && !isCopyNew)
    }
}

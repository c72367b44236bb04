import Bandwidth
import Foundation
import NIOCore
import PeerExchange
import Testing

@Suite struct DelayProbeTests {
    private func fixture(_ name: String) throws -> ByteBuffer {
        let file = URL(filePath: #filePath).appending(path: "../../../Data/releases/delay-probe/\(name)")
        return ByteBuffer(bytes: try Data(contentsOf: file.standardized))
    }

    @Test func theReleasedMessagesKeepTheirMeaning() throws {
        let (probe, answer) = (DelayProbe(sent: 5_000_000), DelayProbe(sent: 5_000_000, received: 7_250_000))
        #expect(try DelayProbe(parsing: fixture("probe")) == probe)
        #expect(try DelayProbe(parsing: fixture("answer")) == answer)
        #expect(try [probe.encoded, answer.encoded] == [fixture("probe"), fixture("answer")])
        #expect(probe.reading(now: 5.5) == nil)
        #expect(answer.reading(now: 5.5) == OneWayDelay.Reading(forward: 2.25, reverse: -1.75))
    }

    @Test func furtherFieldsAreIgnored() throws {
        var longer = try fixture("answer")
        longer.writeInteger(UInt8(42))
        #expect(try DelayProbe(parsing: longer) == DelayProbe(parsing: fixture("answer")))
        #expect(DelayProbe(parsing: ByteBuffer(bytes: [1, 2, 3])) == nil)
    }
}

import Foundation
import PeerExchange
import Support
import Testing

@Suite struct PartialRequestTests {
    private let content = ContentRequest(.blob(Digest(of: (0..<2_008_000).map { UInt8($0 % 251) })))

    private func fixture(_ name: String) throws -> [UInt8] {
        let file = URL(filePath: #filePath).appending(path: "../../../Data/releases/partial-offer/\(name)")
        return Array(try Data(contentsOf: file.standardized))
    }

    @Test func theReleasedMessagesKeepTheirMeaning() throws {
        let request = PartialRequest(.read(65536..<98304), of: content)
        #expect(try PartialRequest(parsing: fixture("read") + [42]) == request)
        #expect(try request.encoded == fixture("read"))
        let offered = PartialRanges(size: 2_008_000, ranges: [0..<1_500_000])
        #expect(try PartialRanges(parsing: fixture("ranges") + [42]) == offered)
        #expect(try offered.encoded == fixture("ranges"))
        #expect(
            try PartialRequest(parsing: PartialRequest(.list, of: content).encoded.dropLast() + [9]) == nil)
    }

    @Test func invalidRangesAreRejected() {
        let reads: [Range<Int64>] = [-1..<5, 5..<5, 0..<PeerExchange.pieceLength + 1]
        for range in reads {
            #expect(throws: WireError.self) {
                try PartialRequest(parsing: PartialRequest(.read(range), of: content).encoded)
            }
        }
        let lists: [[Range<Int64>]] = [[-1..<5], [0..<11], [5..<7, 0..<2], [3..<3]]
        for ranges in lists {
            #expect(throws: WireError.self) {
                try PartialRanges(parsing: PartialRanges(size: 10, ranges: ranges).encoded)
            }
        }
    }
}

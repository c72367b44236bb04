import Foundation
import PeerExchange
import Support
import Testing

@Suite struct EvictionRequestTests {
    private func fixture() throws -> [UInt8] {
        let file = URL(filePath: #filePath).appending(path: "../../../Data/releases/eviction/leaving")
        return Array(try Data(contentsOf: file.standardized))
    }

    @Test func theReleasedRequestKeepsItsMeaning() throws {
        let request = EvictionRequest(
            .leaving,
            blobs: [
                .init(digest: Digest(of: "layer".utf8), names: [0]),
                .init(digest: Digest(of: "zip".utf8), names: [0xf73f_23b4_3561_e092]),
            ])
        #expect(try EvictionRequest(parsing: fixture() + [42]) == request)
        #expect(try request.encoded == fixture())
        #expect(try EvictionRequest(parsing: [2]) == nil)
    }

    @Test func anOversizedRequestIsRejected() {
        let digest = Digest(of: "layer".utf8)
        let oversized: [[EvictionRequest.Blob]] = [
            Array(repeating: .init(digest: digest, names: []), count: EvictionRequest.blobLimit + 1),
            [.init(digest: digest, names: Array(repeating: 0, count: EvictionRequest.nameLimit + 1))],
        ]
        for blobs in oversized {
            #expect(throws: WireError.self) {
                try EvictionRequest(parsing: EvictionRequest(.query, blobs: blobs).encoded)
            }
        }
    }

    /// Sets each byte of the request to each value, and cuts it at each position.
    @Test func aMutatedRequestIsRejectedOrSurvivesEncoding() throws {
        let original = try fixture()
        for index in original.indices {
            #expect(throws: WireError.self) { try EvictionRequest(parsing: Array(original[..<index])) }
            for value in UInt8.min...UInt8.max {
                var bytes = original
                bytes[index] = value
                guard let request = try? EvictionRequest(parsing: bytes) else { continue }
                #expect(try EvictionRequest(parsing: request.encoded) == request)
            }
        }
    }
}

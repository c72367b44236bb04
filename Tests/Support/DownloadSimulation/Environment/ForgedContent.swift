import ChunkStore
import PeerExchange
import Support

/// The content of a node that changes some bytes of every body. Its piece lists match the changed bytes.
struct ForgedContent: LocalContent {
    let content: any LocalContent

    func find(_ request: ContentRequest, for peer: PeerIdentity) async -> FindResult {
        let result = await content.find(request, for: peer)
        guard case .cached(let body) = result else { return result }
        return .cached(ForgedBody(body: body))
    }

    func statement(for name: ReferenceName, for peer: PeerIdentity) async -> Reference? { nil }
}

private struct ForgedBody: LocalBody {
    private static let spacing: Int64 = 300_000

    let body: any LocalBody

    var metadata: ContentMetadata { body.metadata }
    var transfer: TransferKey { body.transfer }
    var isComplete: Bool { body.isComplete }
    var isFed: Bool { body.isFed }
    var present: [Range<Int64>] { body.present }

    func read(_ range: Range<Int64>) async throws -> [UInt8] {
        var bytes = try await body.read(range)
        for offset in stride(from: 5_000, to: range.upperBound, by: Int(Self.spacing))
        where range.contains(offset) {
            bytes[Int(offset - range.lowerBound)] ^= 1
        }
        return bytes
    }

    func waitForMore(than count: Int64, within timeout: Duration) async {
        await body.waitForMore(than: count, within: timeout)
    }
}

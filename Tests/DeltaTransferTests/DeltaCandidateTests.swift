import LayerDelta
import OCI
import PullThrough
import Support
import Synchronization
import Testing
import Upstream

@testable import DeltaTransfer

@Suite("Asking for a delta")
struct DeltaCandidateTests {
    /// Gives prepared replies, and records the bases of each request.
    private final class Sender: DeltaChannel {
        let name = "sender"
        let isUpstream: Bool
        let offers = Mutex<[[LayerName]]>([])
        private let isPrivate: Bool
        private let replies: Mutex<[DeltaStatus]>

        init(_ replies: [DeltaStatus], isUpstream: Bool = true, isPrivate: Bool = false) {
            self.replies = Mutex(replies)
            self.isUpstream = isUpstream
            self.isPrivate = isPrivate
        }

        var offered: [[LayerName]] { offers.withLock { $0 } }

        func send(_ action: DeltaAction, _ request: DeltaRequest, receive: ([UInt8]) async throws -> Void)
            async throws -> Bool
        {
            offers.withLock { $0.append(request.bases) }
            guard let reply = replies.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) else {
                throw UpstreamFailure.unreachable(upstream: name, reason: "no route")
            }
            try await receive(reply.encoded)
            return isPrivate
        }
    }

    private let target: LayerName
    /// A public base, a private one of the target's repository, and a private one of another repository.
    private let bases: [BaseCandidate]
    private var names: [LayerName] { bases.map(\.name) }

    init() throws {
        let layers = try ["app", "app", "app", "other"].enumerated().map {
            LayerName(try #require(RepositoryKey("oci/registry.test/\($1)@")?.value), Digest(of: [UInt8($0)]))
        }
        target = layers[0]
        bases = (1...3).map { BaseCandidate(name: layers[$0], size: 1 << 20, isPublic: $0 == 1, holder: nil) }
    }

    @discardableResult
    private func request(
        _ senders: Sender..., hasBases: Bool = true, isMetered: Bool = false, isServedAsPublic: Bool = false
    ) async throws -> DeltaCandidate.Accepted {
        try await DeltaCandidate(
            target: TargetLayer(name: target, size: 1 << 20), bases: hasBases ? bases : [],
            settings: DeltaSettings(isMetered: isMetered), channels: senders
        ).request(isServedAsPublic: isServedAsPublic)
    }

    @Test func usesPrivateBasesOnlyForAPrivateLayer() async throws {
        let trusted = Sender([.fetching], isPrivate: true)
        let delta = try await request(trusted)
        #expect(delta.isPrivate)
        #expect(trusted.offered == [names])

        let open = Sender([.fetching, .fetching])
        let second = try await request(open)
        #expect(second.bases.map(\.name) == [names[0]])

        let late = Sender([.fetching], isPrivate: true)
        try await request(late, isServedAsPublic: true)
        #expect(late.offered == [[names[0]]])
    }

    @Test func asksAPeerAfterTheParentWithoutTheSecretsOfOtherRepositories() async throws {
        let peer = Sender([.fetching], isUpstream: false)
        let delta = try await request(Sender([]), peer)
        #expect(!delta.channel.isUpstream)
        #expect(peer.offered == [[names[0], names[1]]])
    }

    @Test(arguments: [
        WholeLayerReason.baseUnavailable, .noSpace, .busy, .sourceHasNoDeltas, .noBase, .noMemory, .failed,
    ])
    func passesOnARefusal(reason: WholeLayerReason) async {
        await #expect(throws: reason) { try await request(Sender([.refused(reason)], isPrivate: true)) }
    }

    @Test func recompressesWithoutABaseOnlyOnAMeteredLink() async throws {
        let first = Sender([.fetching])
        await #expect(throws: WholeLayerReason.noBase) { try await request(first, hasBases: false) }
        try await request(first, hasBases: false, isMetered: true)
        #expect(first.offered == [[]])

        let lacking = Sender([.refused(.baseUnavailable), .fetching], isPrivate: true)
        try await request(lacking, isMetered: true)
        #expect(lacking.offered == [names, []])
    }

    private static let failures: [(UpstreamFailure, WholeLayerReason?)] = [
        (.refused(UpstreamErrorResponse(upstream: "sender", status: 404)), .sourceHasNoDeltas),
        (.refused(UpstreamErrorResponse(upstream: "sender", status: 503)), .sourceHasNoDeltas),
        (.unusable(upstream: "sender", reason: "unsupported"), .sourceHasNoDeltas),
        (.unable(upstream: "sender", reason: "busy"), .failed),
        (.unreachable(upstream: "sender", reason: "no route"), nil),
        (.cancelled, nil),
    ]

    @Test(arguments: failures)
    func onlyAnUnreachableSenderLeavesTheDecisionOpen(failure: UpstreamFailure, reason: WholeLayerReason?) {
        let found = try? WholeLayerReason(ofRequest: failure)
        #expect(found == reason)
    }
}

import Foundation
import HTTPFront
import OCI
import ServerTesting
import Support
import Testing

@testable import DeltaTransfer

@Suite("Messages about deltas")
struct DeltaMessageTests {
    private let request: DeltaRequest
    private var repository: Repository { request.target.repository! }

    init() throws {
        let layers = try ["app", "app", "team/other"].enumerated().map {
            LayerName(
                try #require(RepositoryKey("oci/registry.test:5000/\($1)@")?.value), Digest(of: [UInt8($0)]))
        }
        request = DeltaRequest(target: layers[0], bases: Array(layers[1...]), effort: .high)
    }

    @Test func theReleasedNoticeOfASlowLinkKeepsItsMeaning() throws {
        let file = URL(filePath: #filePath).appending(path: "../../Data/releases/0.7.0/slow-link/message")
        let message = Array(try Data(contentsOf: file.standardized))
        #expect(try PeerDeltaMessage(parsing: message) == .slowLink)
        #expect(PeerDeltaMessage.slowLink.encoded == message)
    }

    private func route(_ query: String) throws -> DeltaRoute {
        try DeltaRoute(
            Request(method: .get, target: "/v2/app/_deltas/\(request.target.digest)", query: query))
    }

    @Test(arguments: [DeltaAction.status(after: 7), .bytes(0..<9)])
    func aQueryIsReadBack(action: DeltaAction) throws {
        let query = DeltaRoute.query(request, action) { $0.repository?.name.text ?? "" }
        let parsed = try route(query + "&ns=registry.test")
        #expect(
            parsed.action == action && parsed.effort == .high
                && parsed.bases.map(\.path) == ["app", "team/other"])
        #expect(throws: (any Error).self, "the registry of the other repository is ambiguous") {
            try route(query)
        }
    }

    @Test func aPollIsReadBackAndItsHoldIsLimited() throws {
        var request = self.request
        for poll in [StatusPoll(), .long, StatusPoll(briefFor: .background), StatusPoll(briefFor: .peer)] {
            request.poll = poll
            #expect(try route(DeltaRoute.query(request, .status(after: 0)) { _ in "app" }).poll == poll)
        }
        #expect(try route("wait=999999").poll.hold == .seconds(25))
        #expect(try route("wait=0").poll.hold == .seconds(2))
    }

    @Test func releasedStatusesAreRead() throws {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        func status(_ name: String) throws -> DeltaStatus {
            let file = tests.appending(path: "Data/releases/delta-status/\(name)")
            return try DeltaStatus(parsing: Array(try Data(contentsOf: file)))
        }
        guard case .available(let size, true, let bases, let tail) = try status("inline"),
            case .queued(let queuedBases) = try status("queued")
        else { throw WireError.malformed("unexpected status") }
        #expect(size > 0 && tail.count == Int(size))
        #expect(bases.count == 1 && !queuedBases.isEmpty)
    }

    @Test func refusalCodesAreStable() throws {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        let bytes = Array(try Data(contentsOf: tests.appending(path: "Data/releases/delta-no-memory/status")))
        #expect(try DeltaStatus(parsing: bytes) == .refused(.noMemory))
        #expect(DeltaStatus.refused(.noMemory).encoded == bytes)
        #expect(try DeltaStatus(parsing: [3, 255]) == .refused(.failed))
    }

    @Test func parsedMessagesRoundTrip() throws {
        var request = self.request
        request.format = .v2
        request.held.layers = [7, 8, .max].map { (prefix: UInt32) in
            BaseOffer.Layer(repository, prefix: prefix, isRelated: prefix < 9)
        }
        let image = CachedImage(
            repository: repository, time: 5, isPublic: true,
            layers: [.init(digest: Digest(of: []), size: 9, isStored: true)])
        let actions: [DeltaAction] = [
            .status(after: 1 << 40), .bytes(5..<900), .layerBytes(0..<1), .padding(1 << 20),
        ]
        let statuses: [DeltaStatus] = [
            .fetching, .refused(.busy), .available(size: 9, isComplete: true, bases: [Digest(of: [])]),
            .queued(bases: [Digest(of: [])]),
            .available(size: 9, isComplete: false, bases: [], tail: [1, 2, 3]),
        ]
        let messages =
            actions.map { PeerDeltaMessage.delta(request, $0) } + [
                .images(repository), .otherImages(repository),
            ]
        for message in messages { #expect(try PeerDeltaMessage(parsing: message.encoded) == message) }
        let query = DeltaRoute.query(request, .bytes(0..<9)) { $0.repository?.name.text ?? "" } + "&ns=a"
        let seeds =
            messages.map(\.encoded) + statuses.map(\.encoded) + [
                [image].encoded, [image].encoded(withRepositories: true), Array(query.utf8),
            ]
        var random = SeededRandom(seed: 38)
        for _ in 0..<(ProcessInfo.processInfo.environment["EDGENODE_SOAK"] == "1" ? 2_000_000 : 5000) {
            var bytes = seeds.randomElement(using: &random) ?? []
            for _ in 0...Int.random(in: 0..<3, using: &random) {
                bytes[Int.random(in: bytes.indices, using: &random)] = UInt8.random(
                    in: 0...255, using: &random)
            }
            if let message = try? PeerDeltaMessage(parsing: bytes) {
                #expect(try PeerDeltaMessage(parsing: message.encoded) == message)
            }
            if let status = try? DeltaStatus(parsing: bytes) {
                #expect(try DeltaStatus(parsing: status.encoded) == status)
            }
            if let images = try? [CachedImage](parsing: bytes, of: repository) {
                #expect(try [CachedImage](parsing: images.encoded, of: repository) == images)
            }
            if let images = try? [CachedImage](parsing: bytes, of: nil) {
                #expect(try [CachedImage](parsing: images.encoded(withRepositories: true), of: nil) == images)
            }
            if let parsed = try? route(String(decoding: bytes, as: UTF8.self)) {
                #expect(parsed.bases.count <= 32)
            }
        }
    }
}

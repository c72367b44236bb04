import ChunkStore
import Gossip
import Logging
import PeerExchange
import PullThrough
import Support
import Synchronization

/// Nodes of one process that give each other content without a network between them: everything that a node gives
/// goes through its `StoreContent`, everything that one takes through its `PeerClient`.
final class PeerMesh: Sendable {
    /// What goes wrong with what a node gives.
    struct Faults: Sendable {
        /// Every byte in the middle of what it gives is another one.
        var badDataCount = false
        /// It gives so many pieces, then nothing more.
        var piecesLeft = Int.max
        /// It is gone.
        var isStopped = false
        var roles: Roles = []
        /// It runs a release without a hosted log.
        var isLegacy = false
        /// What happens after it has been told what others say of a name, before it can act on that.
        var meanwhile: (@Sendable () async -> Void)?
    }

    private struct State {
        var contents: [Int: StoreContent] = [:]
        var hosting: [Int: any TestHost] = [:]
        var faults: [Int: Faults] = [:]
        var leases: [ContentRequest: Int] = [:]
        var blamed: [String] = []
        /// Bodies and small things that left each node.
        var given: [Int: Int] = [:]
    }

    private let state = Mutex(State())

    var blamed: [String] { state.withLock { $0.blamed } }
    func given(by node: Int) -> Int { state.withLock { $0.given[node] ?? 0 } }

    func change(_ node: Int, _ body: (inout Faults) -> Void) {
        state.withLock { body(&$0.faults[node, default: Faults()]) }
    }

    func add(_ node: Int, _ coordinator: FetchCoordinator, hosting: (any TestHost)? = nil) {
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        let content = StoreContent(coordinator, names: .all(hosted: hosting?.sharedNames), logger: logger)
        state.withLock { ($0.contents[node], $0.hosting[node]) = (content, hosting) }
    }

    func reach(of node: Int) -> any PeerClient { Reach(mesh: self, node: node) }

    func faults(of node: Int) -> Faults { state.withLock { $0.faults[node] ?? Faults() } }

    fileprivate func takePiece(of node: Int) -> Bool {
        state.withLock { state in
            guard !(state.faults[node]?.isStopped ?? false), state.faults[node]?.piecesLeft ?? 1 > 0 else {
                return false
            }
            state.faults[node]?.piecesLeft -= 1
            return true
        }
    }

    fileprivate func others(than node: Int) -> [(Int, StoreContent)] {
        state.withLock { state in
            state.contents.sorted { $0.key < $1.key }.filter {
                $0.key != node && state.faults[$0.key]?.isStopped != true
            }.map { ($0.key, $0.value) }
        }
    }

    func identity(of node: Int) -> PeerIdentity {
        let id = NodeID(bytes: [UInt8](repeating: UInt8(node), count: NodeID.byteCount))
        return PeerIdentity(id: id!, zone: .standard, roles: faults(of: node).roles)
    }

    static func name(of node: Int) -> PeerName { PeerName("node \(node)") }

    /// What a node answers to another one.
    func find(_ ask: ContentRequest, at node: Int, for other: Int) async -> FindResult {
        guard let content = state.withLock({ $0.contents[node] }) else { return .notCached }
        return await content.find(ask, for: identity(of: other))
    }

    fileprivate func members(besides node: Int) -> [PeerMember] {
        let isCutOff = faults(of: node).isStopped
        return state.withLock { $0.hosting.keys.sorted() }.filter {
            $0 != node
        }
        .map {
            PeerMember(
                Self.name(of: $0), label: "node \($0)", isNear: true,
                isAlive: !isCutOff && !faults(of: $0).isStopped,
                isPrivate: faults(of: $0).roles.contains(.private))
        }
    }

    /// A stopped node neither answers nor sends messages about hosted content.
    fileprivate func callHosting(_ request: [UInt8], at peer: PeerName, from node: Int) async -> PeerReply? {
        guard let (other, content) = state.withLock({ $0.hosting.first { Self.name(of: $0.key) == peer } }),
            !faults(of: node).isStopped, !faults(of: other).isStopped
        else { return nil }
        if faults(of: other).isLegacy { return .unsupported }
        guard identity(of: node).mayHavePrivate else { return .denied("private") }
        return await content.answer(request, from: Self.name(of: node))
    }

    fileprivate func gave(_ node: Int) { state.withLock { $0.given[node, default: 0] += 1 } }
    fileprivate func penalize(_ what: String) { state.withLock { $0.blamed.append(what) } }

    fileprivate final class Lease: PeerLease {
        let isLost = false
        private let mesh: PeerMesh
        private let ask: ContentRequest

        init(_ mesh: PeerMesh, _ ask: ContentRequest) {
            self.mesh = mesh
            self.ask = ask
        }

        deinit { mesh.state.withLock { _ = $0.leases.removeValue(forKey: ask) } }
    }

    fileprivate func lease(_ ask: ContentRequest, to node: Int) -> Lease? {
        state.withLock { state in
            guard state.leases[ask] == nil else { return nil }
            state.leases[ask] = node
            return Lease(self, ask)
        }
    }
}

private struct Reach: PeerClient {
    let mesh: PeerMesh
    let node: Int

    func whole(_ ask: ContentRequest, limit: Int, waits: Bool) async -> PeerFile? {
        for (other, content) in mesh.others(than: node) {
            guard case .cached(let body) = await content.find(ask, for: mesh.identity(of: node)),
                body.isComplete, let size = body.metadata.size, size <= limit,
                var bytes = try? await body.read(0..<size)
            else { continue }
            if mesh.faults(of: other).badDataCount { bytes[bytes.count / 2] ^= 1 }
            mesh.gave(other)
            return PeerFile(bytes: bytes, metadata: body.metadata, peer: PeerMesh.name(of: other))
        }
        return nil
    }

    func choose(_ ask: ContentRequest, _ search: SourceSearch) async -> PeerChoice {
        for (other, content) in mesh.others(than: node) {
            if case .cached(let body) = await content.find(ask, for: mesh.identity(of: node)) {
                mesh.gave(other)
                return .peers(MeshBody(mesh: mesh, node: other, body: body), lease: nil)
            }
        }
        return .upstream(lease: mesh.lease(ask, to: node))
    }

    func answers(about name: ReferenceName, orNotFound missing: ReferenceName?, _ survey: PeerSurvey) async
        -> [PeerAnswer]
    {
        var answers: [PeerAnswer] = []
        for (other, content) in mesh.others(than: node) {
            let (peer, sent) = (PeerMesh.name(of: other), ClockReading(wall: 0))
            let reply = await content.statements(.ask(name), for: mesh.identity(of: node), isNeighbor: true)
            guard case .ok(let bytes) = reply, let statement = try? NameStatement(parsing: bytes, about: name)
            else { continue }
            answers.append(
                PeerAnswer(
                    statement, from: peer, label: peer.text, isNeighbor: true,
                    remedy: mesh.faults(of: other).roles.contains(.resolver) ? nil : .grantResolver,
                    sent: sent))
        }
        await mesh.faults(of: node).meanwhile?()
        return answers
    }

    func cached(_ names: [ReferenceName], isVerifiable: Bool) async -> Set<ReferenceName> {
        var found: Set<ReferenceName> = []
        for name in names {
            var holders: [Int] = []
            for (other, content) in mesh.others(than: node) {
                let ask = ContentRequest(.reference(name))
                if case .cached = await content.find(ask, for: mesh.identity(of: node)) {
                    holders.append(other)
                }
            }
            let isBelieved = holders.contains { mesh.faults(of: $0).roles.contains(.resolver) }
            if isVerifiable ? !holders.isEmpty : holders.count > 1 || isBelieved { found.insert(name) }
        }
        return found
    }

    var own: PeerName? { PeerMesh.name(of: node) }

    var members: [PeerMember] { mesh.members(besides: node) }

    func callHosting(_ request: [UInt8], at peer: PeerName, silence: Duration) async -> PeerReply? {
        await mesh.callHosting(request, at: peer, from: node)
    }

    func statements(of name: ReferenceName) async -> [PeerStatement] {
        var found: [PeerStatement] = []
        for (other, content) in mesh.others(than: node) {
            if let reference = await content.statement(for: name, for: mesh.identity(of: node)) {
                found.append(PeerStatement(reference, signers: [PeerMesh.name(of: other)]))
            }
        }
        return found
    }

    func whole(_ ask: ContentRequest, limit: Int, at peer: PeerName) async -> PeerFile? {
        for (other, content) in mesh.others(than: node) where PeerMesh.name(of: other) == peer {
            guard case .cached(let body) = await content.find(ask, for: mesh.identity(of: node)),
                let size = body.metadata.size, size <= limit, var bytes = try? await body.read(0..<size)
            else { continue }
            if mesh.faults(of: other).badDataCount { bytes[bytes.count / 2] ^= 1 }
            return PeerFile(bytes: bytes, metadata: body.metadata, peer: peer)
        }
        return nil
    }

    func sentBadData(_ peer: PeerName, what: String) async { mesh.penalize("\(peer): \(what)") }
}

/// Brings the pieces that are lacking, the last ones first: readers must not mind.
private struct MeshBody: PeerBody {
    struct Gone: Error {}

    private static let piece: Int64 = 32 * 1024

    let mesh: PeerMesh
    let node: Int
    let body: any LocalBody

    var metadata: ContentMetadata { body.metadata }
    var peer: PeerName { PeerMesh.name(of: node) }

    func run(into ingest: Ingest, reading: @escaping @Sendable () -> Int64) async throws {
        if let size = metadata.size { try ingest.setSize(size) }
        while true {
            try Task.checkCancellation()
            let count = body.present.reduce(0) { $0 + Int64($1.count) }
            for piece in pieces(missing: ingest.present).reversed() {
                guard mesh.takePiece(of: node) else { throw Gone() }
                var bytes = try await body.read(piece)
                if mesh.faults(of: node).badDataCount { bytes[bytes.count / 2] ^= 1 }
                try await ingest.write(bytes, at: piece.lowerBound)
            }
            if let size = metadata.size, ingest.presentCount == size { return }
            guard !mesh.faults(of: node).isStopped else { throw Gone() }
            await body.waitForMore(than: count, within: .milliseconds(20))
        }
    }

    private func pieces(missing present: [Range<Int64>]) -> [Range<Int64>] {
        var pieces: [Range<Int64>] = []
        for run in body.present {
            var start = run.lowerBound
            while start < run.upperBound {
                let end = min(start - start % Self.piece + Self.piece, run.upperBound)
                let isThere = present.contains { $0.lowerBound <= start && end <= $0.upperBound }
                if !isThere { pieces.append(start..<end) }
                start = end
            }
        }
        return pieces
    }
}

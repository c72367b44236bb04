import ChunkStore
import FetchPlanning
import Gossip
import PeerExchange
import Support

/// The interface through which `FetchCoordinator` and the endpoints query peers. `NetworkPeerClient` is the
/// production implementation.
///
/// Data from peers is not trusted until it has been verified like data from any other source.
package protocol PeerClient: Sendable {
    /// Fetches a small immutable object. Returns nil if no peer serves it and the caller should ask upstream.
    /// One node per zone fetches the object, and the others wait until that node releases its `ActiveLeases`.
    /// - Parameter waits: whether to wait for a peer that is fetching the object. Two nodes that each fetch
    ///   several objects could otherwise wait for each other.
    func whole(_ ask: ContentRequest, limit: Int, waits: Bool) async -> PeerFile?

    /// Chooses the best source for a body. Called before any upstream request.
    func choose(_ ask: ContentRequest, _ search: SourceSearch) async -> PeerChoice

    /// Returns the statements of peers about a name, trusted or not.
    /// - Parameter missing: the name of the name's "not found" entry, if such answers are wanted.
    func answers(about name: ReferenceName, orNotFound missing: ReferenceName?, _ survey: PeerSurvey) async
        -> [PeerAnswer]

    /// Tells the neighbors that have an answer for a name what this node's upstream has just answered.
    func announce(_ answer: AnswerID, for name: ReferenceName, orNotFound missing: ReferenceName?) async

    /// Tells the neighbors that an upstream has stopped responding.
    func announceSilence(of upstream: String) async

    /// Returns whether this node trusts a peer's statement on its own.
    func trusts(_ peer: PeerName) -> Bool

    /// Returns those of the immutable `names` whose content is currently available from peers.
    /// - Parameter isVerifiable: whether the content can be verified. If not, the statement rules decide
    ///   which peers to trust.
    func cached(_ names: [ReferenceName], isVerifiable: Bool) async -> Set<ReferenceName>

    /// The name by which peers know this node; nil if it is unknown.
    var own: PeerName? { get }

    /// Whether peers serve private content to this node.
    var mayHavePrivate: Bool { get }

    /// Whether this node's zone has a reachable member that it trusts.
    var hasTrustedNeighbor: Bool { get }

    /// Returns each peer's individual statement about a name.
    func statements(of name: ReferenceName) async -> [PeerStatement]

    /// Fetches a small object from a specific peer, which made a statement about it.
    func whole(_ ask: ContentRequest, limit: Int, at peer: PeerName) async -> PeerFile?

    /// Returns a body that a specific peer has in full, which gossip may not have announced yet.
    func body(_ ask: ContentRequest, at peer: PeerName) async -> (any PeerBody)?

    /// Like `body(_:at:)`, but tells a busy peer from one that lacks the body. It takes no lease.
    func choose(_ ask: ContentRequest, at peer: PeerName) async -> PeerChoice

    /// Returns the neighbors that offer a part of a blob from an unfinished download.
    func partials(of ask: ContentRequest) async -> [PartialTransfer]

    /// Returns the peers that are known to have a body, the soonest for `count` bytes first.
    func holders(of ask: ContentRequest, for count: Int64) async -> [SourceEstimate]

    /// The other members, whether or not they are reachable.
    var members: [PeerMember] { get }

    /// Sends a message about hosted content to a peer. Returns nil if the peer sends nothing for `silence`.
    func callHosting(_ request: [UInt8], at peer: PeerName, silence: Duration) async -> PeerReply?

    /// Sends a message about layer deltas to a peer.
    /// - Throws: if the peer sends nothing for `silence`.
    func callDelta(_ request: [UInt8], at peer: PeerName, silence: Duration) async throws -> PeerReply

    /// The partial pieces left by interrupted transfers from peers.
    var begunPieces: PartialPieceStore? { get }

    /// Reports that a peer sent bad data.
    func sentBadData(_ peer: PeerName, what: String) async

    /// Tells a peer that its bytes have failed verification, so that it verifies its file again.
    func reject(_ ask: ContentRequest, at peer: PeerName)
}

extension PeerClient {
    package func answers(about name: ReferenceName, orNotFound missing: ReferenceName?, _ survey: PeerSurvey)
        async
        -> [PeerAnswer]
    { [] }
    package func announce(_ answer: AnswerID, for name: ReferenceName, orNotFound missing: ReferenceName?)
        async
    {}
    package func announceSilence(of upstream: String) async {}
    package func trusts(_ peer: PeerName) -> Bool { false }
    package func reject(_ ask: ContentRequest, at peer: PeerName) {}
    package func cached(_ names: [ReferenceName], isVerifiable: Bool) async -> Set<ReferenceName> { [] }
    package func partials(of ask: ContentRequest) async -> [PartialTransfer] { [] }
    package var own: PeerName? { nil }
    package var members: [PeerMember] { [] }
    package func holders(of ask: ContentRequest, for count: Int64) async -> [SourceEstimate] { [] }
    package func body(_ ask: ContentRequest, at peer: PeerName) async -> (any PeerBody)? { nil }
    package func choose(_ ask: ContentRequest, at peer: PeerName) async -> PeerChoice {
        await body(ask, at: peer).map { .peers($0, lease: nil) } ?? .upstream(lease: nil)
    }

    package func callHosting(_ request: [UInt8], at peer: PeerName, silence: Duration) async -> PeerReply? {
        nil
    }
    package func callDelta(_ request: [UInt8], at peer: PeerName, silence: Duration) async throws -> PeerReply
    {
        .unsupported
    }
    package var mayHavePrivate: Bool { true }
    package var hasTrustedNeighbor: Bool { false }
    package var begunPieces: PartialPieceStore? { nil }
    package func statements(of name: ReferenceName) async -> [PeerStatement] { [] }
    package func whole(_ request: ContentRequest, limit: Int, at peer: PeerName) async -> PeerFile? { nil }

    package func whole(_ request: ContentRequest, limit: Int) async -> PeerFile? {
        await whole(request, limit: limit, waits: true)
    }
}

/// The name of a peer in logs and references.
package struct PeerName: Hashable, Sendable, CustomStringConvertible {
    package let text: String

    package init(_ text: String) { self.text = text }

    /// Creates the name from a node's key, without the `NodeID` prefix.
    package init(_ node: NodeID) { self.init(String(node.description.dropFirst(NodeID.prefix.count))) }

    var node: NodeID? { try? NodeID(parsing: NodeID.prefix + text) }

    package var source: SourceID { node.map(SourceID.member) ?? .server(description) }

    /// The origin of content that only this peer vouches for.
    package var origin: Origin { .peers([text]) }

    package var description: String { origin.text }
}

/// Another member of the cluster.
package struct PeerMember: Hashable, Sendable {
    package let name: PeerName
    /// The name to show to operators.
    package let label: String
    /// Whether the member is in this node's zone.
    package let isNear: Bool
    /// False if gossip considers the member down.
    package let isAlive: Bool
    /// Whether the member may read private content.
    package let isPrivate: Bool

    package init(_ name: PeerName, label: String, isNear: Bool, isAlive: Bool, isPrivate: Bool) {
        self.isPrivate = isPrivate
        (self.name, self.label, self.isNear, self.isAlive) = (name, label, isNear, isAlive)
    }
}

/// A small object received from a peer, not yet verified.
package struct PeerFile: Sendable {
    package let bytes: [UInt8]
    package let metadata: ContentMetadata
    package let peer: PeerName

    package init(bytes: [UInt8], metadata: ContentMetadata, peer: PeerName) {
        self.bytes = bytes
        self.metadata = metadata
        self.peer = peer
    }
}

package enum PeerChoice: Sendable {
    /// Fetch from peers. There is a lease if they are in other zones.
    case peers(any PeerBody, lease: (any PeerLease)?)
    /// Fetch from upstream. `lease` is held for the duration of the fetch, so that peers wait for this node.
    /// - isBusy: the peers that reportedly have the body were too busy to serve it.
    /// - passesHolders: peers have the body, but the upstream is much faster.
    case upstream(lease: (any PeerLease)?, isBusy: Bool = false, passesHolders: Bool = false)
}

/// The right to fetch an object on behalf of the peers. It lasts until this value is released.
package protocol PeerLease: AnyObject, Sendable {
    /// Whether the lease has since been granted to another node.
    var isLost: Bool { get }
    /// Calls `handler` once, as soon as the lease is lost. The handler must not retain the lease.
    func onLoss(_ handler: @escaping @Sendable () -> Void)
    /// Records the size under which other zones can follow this node, or nil if they cannot.
    func offer(size: Int64?)
}

extension PeerLease {
    package func onLoss(_ handler: @escaping @Sendable () -> Void) {}
    package func offer(size: Int64?) {}
}

extension UpstreamLease: PeerLease {}

/// A body that peers have cached or are downloading.
package protocol PeerBody: Sendable {
    /// The metadata that the peers report. The digest is nil while a module zip is in flight.
    var metadata: ContentMetadata { get }
    /// The peer that signed the piece list.
    var peer: PeerName { get }
    /// The peer that has the body, if it is in another zone.
    var remoteHolder: PeerName? { get }
    /// The first peer as a source; nil if no server may replace the peers.
    var estimate: SourceEstimate? { get }
    /// Set if the peer fetches the body for another zone, or has just done so.
    var following: PeerNetwork.Following? { get }

    /// Writes the missing bytes into `ingest`, in any order, verifying each piece against the signed list.
    ///
    /// Returns when the body is complete. Throws if the peers can deliver no more, if they are too slow, or
    /// if the task is canceled; the bytes received so far are kept.
    /// - Parameter reading: returns the lowest offset at which a reader is waiting.
    func run(into ingest: Ingest, reading: @escaping @Sendable () -> Int64) async throws

    /// Returns a reader of the bytes from `offset`, or nil if the peers cannot send them in order.
    /// - Parameter end: the offset at which to stop, or nil for the end of the body.
    func orderedReader(from offset: Int64, to end: Int64?) -> OrderedReader?
}

extension PeerBody {
    package var remoteHolder: PeerName? { nil }
    package var estimate: SourceEstimate? { nil }
    package var following: PeerNetwork.Following? { nil }
    package func orderedReader(from offset: Int64, to end: Int64?) -> OrderedReader? { nil }
}

/// The result of resolving a mutable name through peers.
package enum PeerNameResult: Sendable {
    case nothing
    case believed(PeerStatement)
    case suspected(UntrustedHolders)
}

/// The result of applying the statement rules to the statements about a mutable name.
package struct PeerStatement: Sendable {
    /// The reference as the signer's upstream returned it, at the time given by `checked`.
    package let reference: Reference
    /// The signers, for display.
    package let signers: [PeerName]

    package init(_ reference: Reference, signers: [PeerName]) {
        self.reference = reference
        self.signers = signers
    }
}

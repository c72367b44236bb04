package import Gossip
internal import Synchronization

/// The handlers with which this node answers the calls of each `PeerService`.
package final class PeerServices: Sendable {
    /// Answers one request. The peer has no roles while this node's revocation list is too old.
    package typealias Handler = @Sendable (_ request: [UInt8], _ peer: PeerIdentity) async -> PeerReply

    private let handlers = Mutex<[PeerService: Handler]>([:])

    package let copyTraffic = CopyTraffic()

    package init() {}

    /// Sets or removes the handler of a service. Without one, peers get `unsupported`, as from an earlier
    /// release.
    package func handle(_ service: PeerService, with handler: Handler?) {
        handlers.withLock { $0[service] = handler }
    }

    /// Releases the handlers and everything that they retain.
    package func removeAll() { handlers.withLock { $0 = [:] } }

    func answer(_ service: PeerService, _ request: [UInt8], for peer: PeerIdentity) async -> PeerReply {
        guard let handler = handlers.withLock({ $0[service] }) else { return .unsupported }
        return await handler(request, peer)
    }
}

extension PeerNetwork {
    /// Sends a request to a service of a member.
    /// - Returns: nil if there is no reply.
    package func call(
        _ service: PeerService, _ request: [UInt8], at node: NodeID, within timeout: CallTimeout
    ) async -> PeerReply? {
        // These requests name private content, and the member may have been revoked.
        guard revocations?.isRecent != false || ![.copies, .eviction].contains(service) else { return nil }
        return try? await caller.call(.service(service, request), of: node, within: timeout)
    }
}

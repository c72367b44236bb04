import ChunkStore
import PeerExchange
import Support

/// The parameters for requesting a body from peers.
package struct PeerFetchRequest: Sendable {
    package let ask: ContentRequest
    /// Whether the clients of this fetch may read private content under the requested name.
    let admitsPrivate: Bool
    /// The upstreams for which this node has credentials. Content from them is private, whatever peers
    /// report.
    var loginOrigins: Set<String>
    /// Peers that are known to have the body. They are asked first.
    package var holders: [PeerName] = []

    package init(ask: ContentRequest, admitsPrivate: Bool, loginOrigins: Set<String> = []) {
        (self.ask, self.admitsPrivate, self.loginOrigins) = (ask, admitsPrivate, loginOrigins)
    }
}

extension PeerClient {
    /// Chooses the source of a body, preferring its known holders until a transfer from peers has failed.
    func choose(for wanted: PeerFetchRequest, having present: [Range<Int64>], localZoneFailed: Bool) async
        -> PeerChoice
    {
        for holder in wanted.holders where !localZoneFailed && present.isEmpty {
            if let body = await body(wanted.ask, at: holder) { return .peers(body, lease: nil) }
        }
        return await choose(wanted.ask, having: present, localZoneFailed: localZoneFailed)
    }
}

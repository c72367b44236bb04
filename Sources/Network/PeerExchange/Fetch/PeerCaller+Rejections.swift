package import Gossip
internal import Support

extension PeerCaller {
    /// Tells a member that its bytes have failed verification, so that it verifies its file before it serves it again.
    /// The reply is not awaited.
    func reject(_ content: ContentRequest, at node: NodeID) {
        var writer = WireWriter()
        content.write(to: &writer)
        let request = PeerRequest.service(.rejections, writer.bytes)
        Task { _ = try? await call(request, of: node, within: .small(.seconds(3))) }
    }
}

extension PeerNetwork {
    /// Tells a member that its bytes have failed verification. The member need not be at fault.
    package func reject(_ content: ContentRequest, at node: NodeID) { caller.reject(content, at: node) }
}

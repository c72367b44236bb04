import OperatorAPI
import StatusReport
import Support
import Upstream

/// Passes a client node's questions about its site's content to one of the site's nodes. That node shows a client node
/// no private names.
package struct SiteNodeContents: Sendable {
    private struct Status: Decodable {
        struct Node: Decodable {
            var offline: NodeStatus.Offline?
            var siteTraffic: NodeStatus.SiteTraffic?
        }

        var node: Node
    }

    private static let path = "/api/v1/contents/site"
    private static let responseLimit: Int64 = 256 << 20

    private let transport: any UpstreamTransport

    /// - Parameter transport: one that reaches `UpstreamOrigin.site`.
    package init(_ transport: any UpstreamTransport) { self.transport = transport }

    func listing() async throws -> OfflineListing {
        var listing: OfflineListing = try await ask(Self.path, .get, style: .readable)
        listing.contents = listing.contents.map(Self.placingRemedy)
        return listing
    }

    func answer(_ question: OfflineQuestion) async throws -> OfflineAnswer {
        let body = try JSONStyle.snakeCase.encode(question)
        let post = UpstreamWriteRequest(.post, contentType: "application/json", body: .bytes(body))
        var answer: OfflineAnswer = try await ask(Self.path, .change(post), style: .readable)
        answer.contents = answer.contents.map(Self.placingRemedy)
        return answer
    }

    /// On a client node, the command would take what this machine has from its own store, and the site would not get it.
    private static func placingRemedy(_ item: OfflineItem) -> OfflineItem {
        var item = item
        item.remedy = item.remedy.map { "\($0)  # on one of the site's nodes" }
        return item
    }

    /// Returns the site's figures, or that they are unknown, within three seconds.
    package func figures() async -> (offline: NodeStatus.Offline, traffic: NodeStatus.SiteTraffic?) {
        let reply = OneShot<Status?>()
        let asking = Task { reply.fulfil(try? await ask("/api/v1/status", .get, style: .snakeCase)) }
        defer { asking.cancel() }
        let node = try? await reply.value(within: .seconds(3))?.node
        if let offline = node?.offline { return (offline, node?.siteTraffic) }
        return (.unknown(because: node == nil ? "no response" : "older release"), nil)
    }

    private func ask<Reply: Decodable>(_ path: String, _ method: UpstreamRequest.Method, style: JSONStyle)
        async throws -> Reply
    {
        let request = UpstreamRequest(
            UpstreamURL(origin: .site, path: path, query: nil), limit: Self.responseLimit, method: method)
        do { return try style.decode(Reply.self, from: try await transport.get(request).body.whole()) } catch
        {
            throw CommandFailure(
                .unavailable,
                "no node of the site has told its content: \(error); try again, or ask one of them with --url"
            )
        }
    }
}

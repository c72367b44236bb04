import HTTPFront
import NIOCore
import ProxyFront
import PullThrough
import ServerTesting
import Support
import Testing
import Upstream

@testable import ProxyTestSupport

/// Which requests for a missing layer wait for a dead link.
@Suite(.timeLimit(.minutes(1))) struct StalePullTests {
    private static let (first, second) = (TestImage("first"), TestImage("second"))
    private let registry = FakeRegistry()

    /// Runs a node that has both manifests from the client 192.0.2.1, and then loses its link.
    private func cutOff(_ body: (RegistryNode) async throws -> Void) async throws {
        registry.change("docker.io/library/app") {
            Self.first.add(to: &$0, tags: ["1"])
            Self.second.add(to: &$0, tags: ["2"])
        }
        let settings = try RegistryNode.Settings.with {
            $0.transfer.retryPauses = [.milliseconds(20)]
            $0.transfer.retryWindow = TransferPolicy().retryWindow
        }
        try await RegistryNode.running(registry, settings) { node in
            for tag in ["1", "2"] { #expect(try await ask(node, "manifests/\(tag)").status == 200) }
            node.clock.advance(seconds: 3600)
            registry.fail { $0.everything = .unreachable(upstream: "docker.io", reason: "no route to host") }
            defer { registry.fail { $0.everything = nil } }
            try await body(node)
        }
    }

    private func ask(_ node: RegistryNode, _ path: String, from address: String = "192.0.2.1") async throws
        -> Got
    {
        var request = Request(target: "/v2/app/\(path)")
        request.remoteAddress = try SocketAddress(ipAddress: address, port: 1)
        return await Got.reading(await node.responder.respond(to: request).response())
    }

    private func layer(of image: TestImage) -> String { "blobs/\(image.layerDigest())" }

    /// Restores the link once the node has tried it several times.
    private func recover(_ node: RegistryNode) async throws {
        let before = registry.count("GET blob")
        try await waitUntil { registry.count("GET blob") > before + 5 }
        registry.fail { $0.everything = nil }
    }

    @Test func aPullWithAStaleManifestFailsWhileAnEarlierPullOfTheLayerWaits() async throws {
        try await cutOff { node in
            async let earlier = ask(node, layer(of: Self.first))
            try await waitUntil { registry.count("GET blob") > 2 }
            #expect(try await ask(node, "manifests/1", from: "192.0.2.2").headers["Warning"] != nil)
            #expect(try await ask(node, layer(of: Self.first), from: "192.0.2.2").status >= 400)
            try await recover(node)
            #expect(try await earlier.body == Self.first.layers[0])
        }
    }

    @Test func twoPullsFromOneAddressAreToldApart() async throws {
        try await cutOff { node in
            #expect(try await ask(node, "manifests/2").headers["Warning"] != nil)
            async let earlier = ask(node, layer(of: Self.first))
            try await waitUntil { registry.count("GET blob") > 2 }
            #expect(try await ask(node, layer(of: Self.second)).status >= 400)
            try await recover(node)
            #expect(try await earlier.body == Self.first.layers[0])
        }
    }
}

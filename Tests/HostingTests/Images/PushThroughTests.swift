import ChunkStore
import Hosting
import Logging
import NIOPosix
import OCI
import OCIClient
import Routing
import ServerTesting
import StatusReport
import Support
import Synchronization
import Testing
import Upstream

@testable import ProxyTestSupport

@Suite("Push-through to an upstream registry")
struct PushThroughTests {
    /// A line that is cut and mended.
    private final class Line: UpstreamTransport {
        let transport: HTTPUpstreamClient
        let isCut = Mutex(false)
        /// Where the registry says that uploads go on; nil = at itself.
        let uploads = Mutex<String?>(nil)
        /// What was sent to others than the registry: they do not answer.
        let strays = Mutex<[UpstreamRequest]>([])
        /// Blobs of other repositories that the registry was asked for, and did not give.
        let mounts = Mutex(0)
        /// The next changes at which it breaks, one after the other.
        let breaks = Mutex<[UpstreamWriteRequest.Verb]>([])
        /// Uploads that the registry was asked to begin.
        let begun = Mutex(0)
        private let origin: UpstreamOrigin

        init(to origin: UpstreamOrigin) throws {
            self.origin = origin
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            transport = try HTTPUpstreamClient(
                .init(redirects: RedirectPolicy(configured: [origin])),
                group: MultiThreadedEventLoopGroup.singleton,
                logger: logger)
        }

        func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
            if isCut.withLock({ $0 }) {
                throw .unreachable(upstream: request.url.origin.authority, reason: "the line is cut")
            }
            guard request.url.origin == origin else {
                strays.withLock { $0.append(request) }
                throw .unreachable(upstream: request.url.origin.authority, reason: "nobody is there")
            }
            if request.url.query?.contains("from=") == true {
                mounts.withLock { $0 += 1 }
                throw .refused(UpstreamErrorResponse(upstream: origin.authority, status: 401))
            }
            if case .change(let change) = request.method {
                let isBroken = breaks.withLock { breaks in
                    guard breaks.first == change.verb else { return false }
                    breaks.removeFirst()
                    return true
                }
                if isBroken { throw .unreachable(upstream: origin.authority, reason: "the line broke") }
                if change.verb == .post { begun.withLock { $0 += 1 } }
            }
            let answer = try await transport.get(request)
            guard let location = uploads.withLock({ $0 }), answer.metadata.location != nil else {
                return answer
            }
            var metadata = answer.metadata
            metadata.location = location
            return UpstreamResponse(metadata: metadata, body: answer.body)
        }
    }

    /// A registry at the far end, and a node through which everybody may push to it.
    private struct Location {
        let registry: HostedFront
        let line: Line
        var upstream: RegistryUpstream

        static func with(
            secret: String = HostedFront.secret,
            _ body: (Location) async throws -> Void
        ) async throws {
            let name = try RegistryHost("far.test")
            func named(_ registry: inout HostedRegistry) { registry.host = name }
            try await HostedFront.serving(named) { registry in
                let url = try UpstreamURL(parsing: "http://127.0.0.1:\(registry.front.port)")
                var upstream = RegistryUpstream(host: name, endpoints: [url])
                upstream.credential = .fixed(.bearer(token: secret))
                upstream.push = [.anyone]
                let line = try Line(to: url.origin)
                do { try await body(Location(registry: registry, line: line, upstream: upstream)) } catch {
                    try await line.transport.shutdown()
                    throw error
                }
                try await line.transport.shutdown()
            }
        }

        func node(in directory: String? = nil, _ body: (HostedFront) async throws -> Void) async throws {
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let metrics = Metrics()
            var policy = UpstreamRetryPolicy()
            policy.initialBackoff = .milliseconds(50)
            let pool = UpstreamPool(
                transport: line, retryPolicy: policy, metrics: metrics.upstreams, logger: logger)
            let client = try RegistryClient(
                [upstream], pool: pool, metrics: metrics.registries, upstreamMetrics: metrics.upstreams,
                logger: logger)
            let settings = try RegistryNode.Settings.with { settings in
                settings.upstreams = [try RegistryNode.upstream("docker.io"), upstream]
                settings.access = ScriptedAccess(insiders: ["Bearer \(HostedFront.secret)"])
                settings.source = client
                settings.directory = directory
            }
            try await RegistryNode.runningWithHosting(FakeRegistry(), settings) { running in
                let work = Task { await running.responder.maintain() }
                try await RegistryFront.serving(running) { try await body(HostedFront(front: $0)) }
                work.cancel()
                await work.value
            }
        }
    }

    @Test func deliversAllLayersUpstreamBeforeAcknowledging() async throws {
        let image = TestImage("through", layerSizes: [3000, 2 << 20])
        try await Location.with { location in
            try await location.node { node in
                let pushed = try await node.push(image, to: "/v2/far.test/team/app", "1")
                #expect(pushed.status == 201)
                #expect(node.front.node.responder.pushes.isEmpty)
            }
            let manifest = try await location.registry.ask("GET", "/v2/far.test/team/app/manifests/1")
            let layer = try await location.registry.ask(
                "GET", "/v2/far.test/team/app/blobs/\(image.layerDigest(1))")
            #expect(manifest.body == image.manifest && layer.body == image.layers[1])
        }
    }

    @Test func queuesOfflinePushesAcrossRestartAndDeliversInOrder() async throws {
        let directory = TestNode.temporaryDirectory()
        defer { TestNode.remove(directory) }
        let images = [TestImage("one", layerSizes: [3000]), TestImage("two", layerSizes: [100_000])]
        try await Location.with { location in
            location.line.isCut.withLock { $0 = true }
            try await location.node(in: directory) { node in
                for image in images {
                    let pushed = try await node.push(image, to: "/v2/far.test/app", "1")
                    #expect(pushed.status == 201)
                }
                let state = node.front.node.responder.pushes["far.test"]
                #expect(state?.waiting == 2 && state?.refused == 0)
            }
            try await location.node(in: directory) { node in
                let cached = try await node.ask("GET", "/v2/far.test/app/manifests/1")
                #expect(cached.body == images[1].manifest)
                location.line.isCut.withLock { $0 = false }
                try await waitUntil { node.front.node.responder.pushes.isEmpty }
            }
            let tag = try await location.registry.ask("GET", "/v2/far.test/app/manifests/1")
            #expect(tag.body == images[1].manifest)
            let before = try await location.registry.ask(
                "GET", "/v2/far.test/app/manifests/\(images[0].digest)")
            #expect(before.body == images[0].manifest)
        }
    }

    @Test func uploadsLayersThatClientMayNotMount() async throws {
        let image = TestImage("shared", layerSizes: [3000])
        try await Location.with { location in
            try await location.node { node in
                for name in ["one", "two"] {
                    let pushed = try await node.push(image, to: "/v2/far.test/\(name)", "1")
                    #expect(pushed.status == 201, "\(name)")
                }
            }
            #expect(location.line.mounts.withLock { $0 } > 0)
            let layer = try await location.registry.ask(
                "GET", "/v2/far.test/two/blobs/\(image.layerDigest())")
            #expect(layer.body == image.layers[0])
        }
    }

    @Test func resumesUploadAfterDisconnectDuringStatusQuery() async throws {
        let image = TestImage("broken", layerSizes: [2 << 20])
        try await Location.with { location in
            location.line.breaks.withLock { $0 = [.patch, .get] }
            try await location.node { node in
                let pushed = try await node.push(image, to: "/v2/far.test/app", "1")
                #expect(pushed.status == 201)
                try await waitUntil { node.front.node.responder.pushes.isEmpty }
            }
            #expect(
                location.line.begun.withLock { $0 } == 2, "one for the configuration and one for the layer")
            let layer = try await location.registry.ask(
                "GET", "/v2/far.test/app/blobs/\(image.layerDigest())")
            #expect(layer.body == image.layers[0])
        }
    }

    @Test func followsUploadToAnotherHostWithoutCredentials() async throws {
        try await Location.with { location in
            location.line.uploads.withLock { $0 = "http://other.test/upload" }
            try await location.node { node in
                let pushed = try await node.push(TestImage("stray"), to: "/v2/far.test/app", "1")
                #expect(pushed.status == 201)
            }
            let origin = location.upstream.endpoints[0].origin
            let strays = location.line.strays.withLock { $0 }
            // The client sends an explicit login to the place that a request begins at alone.
            #expect(!strays.isEmpty && strays.allSatisfy { $0.redirectedFrom == origin })
        }
    }

    @Test func deliversQueuedPushAfterPushIsDisabled() async throws {
        let directory = TestNode.temporaryDirectory()
        defer { TestNode.remove(directory) }
        let image = TestImage("last")
        try await Location.with { location in
            location.line.isCut.withLock { $0 = true }
            try await location.node(in: directory) { node in
                let pushed = try await node.push(image, to: "/v2/far.test/app", "1")
                #expect(pushed.status == 201)
            }
            location.line.isCut.withLock { $0 = false }
            var location = location
            location.upstream.push = nil
            let registry = location.registry
            try await location.node(in: directory) { _ in
                try await waitUntil {
                    try await registry.ask("GET", "/v2/far.test/app/manifests/1").body == image.manifest
                }
            }
        }
    }

    @Test func upstreamRejectionFailsPushAndLeavesNoTag() async throws {
        let image = TestImage("refused", layerSizes: [3000])
        try await Location.with(secret: "edgenode_wrong") { location in
            try await location.node { node in
                let pushed = try await node.push(image, to: "/v2/far.test/app", "1")
                #expect(pushed.status == 403 && pushed.code == "DENIED")
                #expect(node.front.node.responder.pushes.isEmpty)
                let tag = try await node.ask("GET", "/v2/far.test/app/manifests/1")
                #expect(tag.status != 200)
            }
        }
    }
}

import Foundation
import HTTPFront
import Problems
import ServerTesting
import StatusReport
import StatusUI
import Testing

@testable import ProxyTestSupport

@Suite("The status endpoints")
struct StatusTests {
    struct Fixed: StatusSource {
        var value: NodeStatus
        func status() async -> NodeStatus { value }
    }

    static let healthy = NodeStatus(
        version: "1.2<3>", uptimeSeconds: 4000,
        store: .init(
            bytes: 5 << 20, capacity: 10 << 30, objects: 7, references: 9, evictedObjects: 2,
            evictedBytes: 100),
        upstreams: [
            .init(name: "proxy", url: "https://proxy.example.org", isHealthy: true),
            .init(name: "spare", url: "https://spare.example.org", isHealthy: false, detail: "refused <b>"),
        ],
        inFlight: [.init(name: "go/x@v1.zip", receivedBytes: 10, totalBytes: nil, readers: 3)],
        alarms: ["2030-01-31T12:00:00.000Z disk & more"])

    func answer(
        _ path: String, _ status: NodeStatus = healthy, metrics: Metrics = Metrics(),
        method: HTTPMethod = .get, as who: String? = nil
    )
        async throws -> (response: Response, text: String)
    {
        let response = try await withRules([]) { access in
            var request = Request.asking(who.map(Credentials.header), for: path)
            request.method = method
            let routes = StatusResponders.routes(
                source: Fixed(value: status), metrics: metrics, access: access)
            return await Router(routes).respond(to: request).response()
        }
        guard case .array(let bytes) = response.body else { throw Unexpected() }
        return (response, String(decoding: bytes, as: UTF8.self))
    }
    struct Unexpected: Error {}

    @Test func livenessProbeRespondsImmediately() throws {
        let router = Router(StatusResponders.routes(source: Fixed(value: Self.healthy), metrics: Metrics()))
        guard case .now(let response) = router.respond(to: Request(target: "/healthz")) else {
            throw Unexpected()
        }
        #expect(response.status == .ok)
    }

    @Test func readinessIgnoresUpstreamsAndExplainsFailure() async throws {
        #expect(try await answer("/readyz").response.status == .ok)
        var status = Self.healthy
        status.notReadyBecause = "the node is stopping"
        status.activeProblems = [Problem(.nodeStopping)]
        let (response, text) = try await answer("/readyz", status)
        #expect(response.status == .serviceUnavailable)
        #expect(text.contains("the node is stopping"))
    }

    @Test func showsNodeAndPeerNames() async throws {
        var status = Self.healthy
        status.name = "edge-oslo"
        let peer = NodeStatus.Peer(
            node: "key", zone: "z", state: "alive", address: "192.0.2.1:1", name: "edge-bergen")
        status.peers = [peer]
        let page = try await answer("/", status).text
        #expect(page.contains("<title>edge-oslo</title>") && page.contains(">edge-bergen</td>"))
        let metrics = Metrics()
        metrics.peers.set { [peer] }
        let text = try await answer("/metrics", status, metrics: metrics).text
        #expect(text.contains("edgenode_peer_info{peer=\"key\",name=\"edge-bergen\",zone=\"z\"} 1\n"))
        #expect(text.contains("edgenode_peer_up{peer=\"key\"} 1\n"))
        #expect(text.contains("edgenode_peer_objects{peer=\"key\"} 0\n"))
    }

    @Test func missingPrefetchItemsNeedPrivateAccess() async throws {
        var status = Self.healthy
        var list = NodeStatus.Warming(name: "nightly", failedFiles: 2)
        list.lastFailure = "corp.example/secret: 404"
        list.progress = NodeStatus.Warming.Progress(
            files: 3, totalFiles: 8, failedFiles: 0, bytes: 30 << 20, totalBytes: 120 << 20, secondsLeft: 700)
        status.warming = [list]
        #expect(
            try await answer("/metrics", status).text.contains(
                "edgenode_warming_failed_files{list=\"nightly\"} 2\n"))
        let page = try await answer("/", status).text
        #expect(page.contains("3 of 8 files, 30.0 MiB of 120.0 MiB (25 %), 11 min left"))
        #expect(!page.contains("secret"))
    }

    @Test func staysReadyAndReportsUnwritableDisk() async throws {
        var status = Self.healthy
        status.store.notKeptBecause = "the disk is <read-only>"
        status.activeProblems = [
            Problem(.storeNotWritable, ["reason": "the disk is <read-only>"]),
            Problem(.tlsCertificateExpiring, ["day": "2030-01-01"]),
        ]
        let (response, text) = try await answer("/readyz", status)
        #expect(response.status == .ok)
        #expect(text.split(separator: "\n").map(String.init).first == "ready")
        #expect(text.contains("without caching: the disk is <read-only>"))
        #expect(!text.contains("certificate"))
        let series = "\nedgenode_problem{code=\"store_not_writable\",severity=\"error\"} 1\n"
        #expect(try await answer("/metrics", status).text.contains(series))
        #expect(try await answer("/metrics", status).text.contains("\nedgenode_store_writable 0\n"))
        #expect(try await answer("/metrics").text.contains("\nedgenode_store_writable 1\n"))
        #expect(try await answer("/", status).text.contains("the disk is &lt;read-only&gt;"))
    }

    @Test func reportsVersionCertificateExpiryAndFreeSpace() async throws {
        var status = Self.healthy
        status.certificates = [.init(name: "tls", expires: Int(FakeTime.seconds))]
        (status.store.diskBytes, status.store.diskFreeBytes) = (1000, 400)
        let text = try await answer("/metrics", status).text
        for line in [
            "edgenode_build_info{version=\"1.2<3>\"} 1", "edgenode_disk_bytes 1000",
            "edgenode_disk_free_bytes 400",
            "edgenode_certificate_expiry_timestamp_seconds{certificate=\"tls\"} \(FakeTime.seconds)",
        ] { #expect(text.contains("\n\(line)\n"), "\(line)") }
        #expect(try await !answer("/metrics").text.contains("edgenode_certificate"))
    }

    @Test func reportsSameNumbersAsJSON() async throws {
        let metrics = Metrics()
        metrics.front.hits.add(.local, 3)
        metrics.front.hits.add(.upstream)
        metrics.front.bytes.add(.local, 300)
        metrics.front.bytes.add(.upstream, 50)
        metrics.received.add(.upstream, 40)
        metrics.received.add(.otherZone, 60)
        metrics.received.add(.neighbour, 500)
        metrics.linkReceived.add(.upstream, 55)
        metrics.linkReceived.add(.otherZone, 70)
        metrics.linkSent.add(.upstream, 25)
        let (response, text) = try await answer("/api/v1/status", metrics: metrics, as: "root")
        #expect(response.headers["Content-Type"] == "application/json")
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let report = try decoder.decode(NodeStatusReport.self, from: Data(text.utf8))
        #expect(report.node == Self.healthy)
        #expect(report.traffic.hitRate == 0.75)
        // The bytes served to clients, less all WAN traffic. Neighbors are not reached over the WAN.
        #expect(report.traffic.bytesSaved == 200)
        #expect(report.traffic.linkBytes == 150)
        #expect(report.traffic.lineBytes == 100)
        #expect(report.traffic.neighbourBytes == 500)
        #expect(text.contains("\"uptime_seconds\" : 4000"))
        #expect(report.traffic.bySource.map(\.source) == ["local", "in_flight", "peer", "upstream"])
    }

    @Test func pageIsEscapedAndSelfContained() async throws {
        let (response, text) = try await answer("/", as: "root")
        #expect(response.headers["Content-Type"] == "text/html; charset=utf-8")
        #expect(response.headers["Content-Security-Policy"]?.contains("default-src 'none'") == true)
        for part in [
            "1.2&lt;3&gt;", "up 1 h 6 min", "5.0 MiB", "of 10.0 GiB", "7 objects", "spare",
            "DOWN, refused &lt;b&gt;", "go/x@v1.zip", "disk &amp; more", "no requests yet",
        ] {
            #expect(text.contains(part), "\(part)")
        }
        for part in ["<script", "src=", "<b>"] { #expect(!text.contains(part), "\(part)") }
    }

    @Test func exportsStatusAsMetrics() async throws {
        let (response, text) = try await answer("/metrics")
        #expect(response.headers["Content-Type"] == "text/plain; version=0.0.4; charset=utf-8")
        for line in [
            "edgenode_store_bytes 5242880", "edgenode_store_objects 7", "edgenode_evictions_total 2",
            "edgenode_evicted_bytes_total 100", "edgenode_ingests_in_flight 1",
            "edgenode_uptime_seconds 4000",
            "edgenode_ready 1", "edgenode_upstream_healthy{upstream=\"spare\"} 0",
            "edgenode_upstream_healthy{upstream=\"proxy\"} 1",
        ] {
            #expect(text.split(separator: "\n").contains { $0 == line }, "\(line)")
        }
    }

    @Test(arguments: ["/", "/metrics", "/healthz", "/readyz", "/api/v1/status"])
    func endpointsAreReadOnly(_ path: String) async throws {
        let (response, _) = try await answer(path, method: .post)
        #expect(response.status == .methodNotAllowed)
        #expect(response.headers["Allow"] == "GET, HEAD")
    }
}

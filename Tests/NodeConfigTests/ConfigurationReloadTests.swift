import FleetConfig
import NodeConfig
import Testing

@Suite("Reloading a configuration")
struct ConfigurationReloadTests {
    private func parse(_ text: String) throws -> NodeConfiguration {
        try NodeConfiguration.parse(text, environment: ["HOME": "/h"], sections: .ofSite).configuration
    }

    private static func tls(_ name: String) -> String {
        "tls = { certificate_file = \"/\(name).pem\", private_key_file = \"/\(name).key\" }\n"
    }

    private static let live = """
        limits.connections = 7
        limits.shutdown_grace = "1s"
        store.capacity = "1G"
        store.max_unused = { "go/*" = "1d" }
        bandwidth.rate = "8Mbps"
        warm = [{ name = "a", what = "nginx", at = "01:00" }]
        access.challenge = true
        policy = [{ registry = "quay.io", action = "allow" }]
        registry.miss_for = "1s"
        upstream.connect_timeout = "1s"
        go.miss_for = "1s"
        sumdb = []
        import.trusted_keys = "edgenode-ed25519:11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"
        metrics.enabled = false
        log.level = "debug"

        """

    private static let startupOnly = """
        node = { name = "a", data_dir = "/a", listen = "127.0.0.1:1" }
        limits.header_size = "2Ki"
        limits.request_size = 1
        limits.header_timeout = "1s"
        limits.idle_timeout = "1s"
        limits.stall_timeout = "1s"
        store.small_object_limit = 1
        store.memory = 1
        store.scrub_rate = 1
        cluster.parent = true
        log.format = "json"
        log.requests = true
        audit = { file = "", keep = 1 }

        """

    @Test func appliesOnlyLiveSettingsAndReportsReleasedNames() throws {
        let (next, report) = try parse(Self.live + Self.startupOnly + Self.tls("a")).reloaded(from: parse(""))
        #expect(try next == parse(Self.live))
        #expect(
            report.taken == [
                "limits", "store", "line", "warm", "access", "policy", "registry", "upstream", "go", "sumdb",
                "import", "metrics", "log.level",
            ])
        #expect(
            report.needRestart == [
                "node.name", "node.data_dir", "node.listen", "limits.header_size", "limits.request_size",
                "limits.header_timeout", "limits.idle_timeout", "limits.stall_timeout",
                "store.small_object_limit", "store.memory", "store.scrub_rate", "cluster", "log.format",
                "log.requests", "audit", "tls",
            ])
        #expect(report.lines.first?.hasPrefix("applied: limits, store, bandwidth, warm") == true)
    }

    @Test func doesNotReportRestartOnlyChangesAsApplied() throws {
        let running = try parse("")
        let (next, report) = try parse(Self.startupOnly).reloaded(from: running)
        #expect(next == running)
        #expect(report.taken.isEmpty)
        #expect(report.lines.first == "no changes applied")
    }

    @Test func replacesCertificateButDoesNotDisableTLS() throws {
        let running = try parse(Self.tls("a"))
        let (replaced, report) = try parse(Self.tls("b") + "limits.connections = 7").reloaded(from: running)
        #expect(replaced.tls?.keyFile == "/b.key")
        #expect(report.taken == ["tls", "limits"])
        #expect(try parse("").reloaded(from: running).0 == running)
    }

    @Test func replacesMemberListButDoesNotAddOrRemoveIt() throws {
        func cluster(zone: String, _ more: String = "") throws -> NodeConfiguration {
            let key = "edgenode-ed25519:11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"
            return try parse(
                "[cluster]\nsecret_file = \"/s\"\nmember = [{ key = \"\(key)\", zone = \"\(zone)\" }]\n\(more)"
            )
        }
        let (next, report) = try cluster(zone: "b", "parent = true").reloaded(from: cluster(zone: "a"))
        #expect(try next == cluster(zone: "b"))
        #expect(report.taken == ["cluster.member"] && report.needRestart == ["cluster"])
        let none = try parse("")
        #expect(next.reloaded(from: none).0 == none)
        #expect(none.reloaded(from: next).0 == next)
    }
}

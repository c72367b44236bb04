import NodeConfig
import Testing

@testable import ContainerdConfig

struct LegacyMirrorsTests {
    private static let settings = """
        [mirrors."*"]
        endpoint = ["all.test", "localhost:5000"]
        [mirrors."docker.io"]
        endpoint = ["https://group.test/v2/hub"]
        [mirrors."a.test"]
        endpoint = ["http://a.test"]
        [configs."group.test".tls]
        ca_file = "/etc/group.crt"
        [configs."b.test".tls]
        insecure_skip_verify = true
        """

    @Test(arguments: [
        ("docker.io", "[host.\"https://group.test/v2/hub\"]|override_path = true|ca = [\"/etc/group.crt\"]"),
        ("a.test", "server = \"http://a.test\""),
        ("b.test", "skip_verify = true|[host.\"https://all.test\"]|[host.\"http://localhost:5000\"]"),
    ])
    func describesTheSameRouteAsHostsFile(registry: String, expected: String) throws {
        let mirrors = try #require(LegacyMirrors(registry: try TOMLNode.parse(Self.settings).members))
        let lines = mirrors.hostsText(for: registry).split(separator: "\n").map { $0.drop { $0 == " " } }
        #expect(lines.filter { !$0.hasPrefix("capabilities") }.joined(separator: "|") == expected)
    }
}

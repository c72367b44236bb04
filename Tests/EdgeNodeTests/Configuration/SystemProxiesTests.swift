import NodeConfig
import NodeEnvironment
import Testing
import Upstream

@testable import FleetFeature
@testable import HostingFeature

@Suite("The proxies that the environment names")
struct SystemProxiesTests {
    private func parse(_ text: String, _ environment: [String: String]) throws -> NodeConfiguration.Parsed {
        try NodeConfiguration.parse(text, environment: environment.merging(["HOME": "/h"]) { $1 })
    }

    /// The proxy for each upstream; nil = it is asked directly.
    private func ways(_ configuration: NodeConfiguration, _ urls: [String]) throws -> [String?] {
        let proxies = try NodeSecrets.read(for: configuration).proxies
        return try urls.map { url in
            let origin = try UpstreamURL(parsing: url).origin
            return proxies.first { $0.serves(origin) }?.origin.description
        }
    }

    @Test(arguments: [false, true])
    func selectsProxyBySchemeAndHonorsNoProxy(isLower: Bool) throws {
        var environment = [
            "HTTPS_PROXY": "http://me:p%40ss@gate:3128", "HTTP_PROXY": "plain:8080",
            "NO_PROXY": "10.0.0.0/8, .corp",
        ]
        if isLower {
            environment = Dictionary(
                uniqueKeysWithValues: environment.map { ($0.key.lowercased(), $0.value) })
        }
        let configuration = try parse("[upstream]\nno_proxy = \"a.example\"", environment).configuration
        let ways = try ways(
            configuration,
            [
                "https://b.example", "http://b.example", "http://10.1.1.1", "https://x.corp",
                "https://a.example",
            ])
        #expect(ways == ["http://gate:3128", "http://plain:8080", nil, nil, nil])
        #expect(
            configuration.upstream.systemProxies.first?.credential == .basic(user: "me", password: "p@ss"))
    }

    @Test func configuredProxyOverridesEnvironment() throws {
        let environment = ["HTTPS_PROXY": "http://gate:3128", "NO_PROXY": "*"]
        let configuration = try parse("[upstream]\nproxy = \"http://own:1\"", environment).configuration
        #expect(
            try ways(configuration, ["https://b.example", "http://b.example"]) == [
                "http://own:1", "http://own:1",
            ])
    }

    @Test func warnsAboutUnusableProxiesAndExceptions() throws {
        let parsed = try parse("[upstream]\nno_proxy = [\"10.*\"]", ["HTTPS_PROXY": "socks5://me:word@gate"])
        #expect(parsed.configuration.upstream.systemProxies.isEmpty)
        let warnings = parsed.warnings.map(\.description)
        #expect(warnings.count == 2)
        #expect(warnings.first?.hasPrefix("line 2: upstream.no_proxy: \"10.*\" matches nothing") == true)
        #expect(warnings.last?.hasPrefix("HTTPS_PROXY in the environment: is ignored") == true)
        #expect(!warnings.joined().contains("word"))
        #expect(
            try parse("", ["HTTPS_PROXY": "", "HTTP_PROXY": " "]).configuration
                == parse("", [:]).configuration)
    }
}

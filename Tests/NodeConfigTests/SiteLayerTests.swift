import FleetConfig
import Problems
import Testing

@testable import NodeConfig

@Suite("The site's profile as a layer of the configuration")
struct SiteLayerTests {
    private static let hosted = "[[registry.hosted]]\nname = \"local\"\n"

    private func shown(_ text: String = "", _ environment: [String: String] = [:]) throws -> [String] {
        try NodeMode.Site.shop.parse(text, environment).text().split(separator: "\n").map(String.init)
    }

    @Test func providesEverythingThatANodeNeeds() throws {
        let configuration = try NodeMode.Site.shop.parse().configuration
        #expect(configuration.node.listen.map(\.isLoopback) == [false])
        #expect(configuration.upstream.caFiles == ["/data/site/head-office.crt"])
        #expect(configuration.fleet.site == "shop" && configuration.fleet.labels == ["region=north"])
        #expect(configuration.fleet.trustedKeys.map(\.description) == [TestKeys.signer])
        #expect(configuration.cluster.members.map(\.address) == [nil, "10.0.0.2:4891"])
        #expect(configuration.cluster.members.map(\.roles) == [.private, .private])
        #expect(configuration.access.settings.rules.count == 1)
        #expect(configuration.siteConflicts.isEmpty)
    }

    @Test func showNamesTheSourceOfEachSetting() throws {
        let lines = try shown("[node]\nlisten = [\"127.0.0.1:1\"]\n", ["EDGENODE_FLEET_SITE": "other"])
        #expect(lines.contains("listen = [\"127.0.0.1:1\"]  # cluster.toml:2"))
        #expect(lines.contains("site = \"shop\"  # the site's profile"))
        #expect(lines.contains("content = [\"*\"]  # the site's profile"))
        #expect(!lines.contains { $0.contains("enrollment.json") })
        #expect(
            try shown("", ["EDGENODE_NODE_LISTEN": "127.0.0.1:1"]).contains {
                $0.hasSuffix("# the site's profile, overridden by EDGENODE_NODE_LISTEN")
            })
    }

    @Test(arguments: [false, true])
    func addsToListsAndReplacesTheSiteName(fromEnvironment: Bool) throws {
        let text = """
            upstream.ca_files = ["/own.crt"]
            fleet = { site = "other", labels = ["a=1"], trusted_keys = ["\(TestKeys.peer)"] }
            """
        let environment = [
            "EDGENODE_UPSTREAM_CA_FILES": "/own.crt", "EDGENODE_FLEET_SITE": "other",
            "EDGENODE_FLEET_LABELS": "a=1",
            "EDGENODE_FLEET_TRUSTED_KEYS": TestKeys.peer,
        ]
        let configuration = try NodeMode.Site.shop.parse(
            fromEnvironment ? "" : text, fromEnvironment ? environment : [:]
        )
        .configuration
        #expect(configuration.upstream.caFiles == ["/own.crt", "/data/site/head-office.crt"])
        #expect(configuration.fleet.trustedKeys.map(\.description) == [TestKeys.peer, TestKeys.signer])
        #expect(configuration.fleet.site == "shop" && configuration.fleet.labels == ["region=north"])
        #expect(configuration.siteConflicts.count == 2)
    }

    @Test func explicitRulesComeFirst() throws {
        let lines = try shown("[[access.rule]]\ncontent = \"oci\"\nwho = \"anyone\"\ngrant = \"public\"\n")
        #expect(
            lines.filter { $0.hasPrefix("grant") } == [
                "grant = \"public\"  # cluster.toml:4", "grant = \"private\"  # the site's profile",
            ])
    }

    @Test(arguments: [hosted, "upstream.netrc_file = \"/netrc\"", "go.private = [\"other.example\"]"])
    func doesNotOpenTheNodesOwnPrivateSources(text: String) throws {
        #expect(
            try shown(text).contains("content = [\"oci/site\", \"go/corp.example\"]  # the site's profile"))
        #expect(
            try NodeMode.Site.shop.parse(text).configuration.cluster.members.map(\.roles) == [.private, []])
    }

    @Test(arguments: [
        ("upstream.parent = \"http://hq.test:443\"", "pulls lack the site's login"),
        ("upstream.parent_token_file = \"/own\"", "upstream.parent_token_file replaces"),
        ("fleet.report = false", "fleet.report = false"),
        ("registry.public = false", "blocks the head office's registry site"),
        ("go.upstreams = \"off\"", "blocks the head office's modules"),
        ("cluster.revocation_max_age = \"1d\"", "cluster.revocation_max_age keeps this node out"),
        (TestKeys.memberList, "[[cluster.member]] keeps this node out"),
        (hosted, "a private source of its own"),
    ])
    func namesConflicts(text: String, expected: String) throws {
        let conflicts = try NodeMode.Site.shop.parse(text).configuration.siteConflicts
        #expect(conflicts.contains { $0.text.contains(expected) }, "\(conflicts)")
    }

    private static let mistakes: [(String, [String: String], String)] = [
        ("fleet.trusted_keys = [\"typo\"]", [:], "cluster.toml:1: fleet.trusted_keys: "),
        ("upstream.parent = \"htt?s://\"", [:], "cluster.toml:1: upstream.parent: "),
        ("upstream.ca_files = [\"relative\"]", [:], "cluster.toml:1: upstream.ca_files: "),
        ("", ["EDGENODE_FLEET_SITE": "a b"], "EDGENODE_FLEET_SITE in the environment: "),
        ("", ["EDGENODE_FLEET_TRUSTED_KEYS": "typo"], "EDGENODE_FLEET_TRUSTED_KEYS in the environment: "),
    ]

    @Test(arguments: mistakes)
    func doesNotHideErrors(text: String, environment: [String: String], expected: String) throws {
        let error = try #require(throws: ConfigurationError.self) {
            try NodeMode.Site.shop.parse(text, environment)
        }
        #expect(error.lines.map { $0.hasPrefix(expected) } == [true], "\(error)")
    }

    @Test func anInvalidProfileIsNamedInTheError() throws {
        var enrollment = SiteEnrollment.shop
        enrollment.profile.signers = ["typo"]
        let error = try #require(throws: ConfigurationError.self) {
            try enrollment.validate(sections: .ofSite)
        }
        #expect(error.description.hasPrefix("the site's profile: fleet.trusted_keys: "))
    }

    @Test func aCorruptEnrollmentGrantsNothing() throws {
        let configuration = try NodeMode.Site.damaged.parse().configuration
        #expect(configuration.access.settings.rules.isEmpty && configuration.fleet.trustedKeys.isEmpty)
        #expect(configuration.node.listen.map(\.isLoopback) == [false])
    }
}

import FleetConfig
import FleetModel
import NodeTrust
import Testing

@testable import NodeConfig

@Suite("Distributed settings as layers of the configuration")
struct DistributedLayersTests {
    private static func rule(_ tag: String) -> String { "{tag = \"\(tag)\", action = \"allow\"}" }

    private static func site(_ values: [String: String]) -> SettingsLayer {
        SettingsLayer(origin: "site", values: values)
    }

    private func issues(_ layers: SettingsLayer...) -> [ConfigurationIssue] {
        do { try SettingsLayer.check(layers) } catch { return error.issues }
        return []
    }

    private func parse(
        _ text: String, environment: [String: String] = [:], rollout: String = "",
        _ profile: SettingsLayer...
    ) throws -> NodeConfiguration.Parsed {
        let layers = DistributedLayers(
            rollouts: try RolloutSettings.layer(rules: [rollout], limits: [rollout]), profile: profile)
        let source = try NodeMode.Site.shop.parse(text, environment).configuration.source
        return try #require(source?.parse(asFarAsValid: layers))
    }

    @Test func ordinaryKeysAreAccepted() {
        let values = [
            "store.capacity": "\"20 GiB\"", "fleet.interval": "\"1m\"",
            "fleet.platforms": "[\"linux/arm64\"]",
            "bandwidth.rate": "\"8 Mbit/s\"", "upstream.proxy": "\"http://proxy.test:3128\"",
            "log.level": "\"debug\"", "keep.images": "[\"nginx:1.27\"]", "policy": "[\(Self.rule("1"))]",
            "access.rule": "[{content = [\"*\"], who = [\"anyone\"], grant = \"public\"}]",
            "store.max_unused": "{\"go/*\" = \"90d\"}",
        ]
        #expect(issues(Self.site(values)).isEmpty)
    }

    @Test(arguments: [
        ("upstream.proxy", "\"http://me:hunter2@proxy.test\"", "password"),
        ("upstream.proxy", "\"me:hunter2@proxy.test:3128\"", "password"),
        ("go.upstreams", "\"https://a.test,https://me:hunter2@b.test\"", "password"),
        ("policy", "[{webhook = \"https://a.test/?t=hunter2\", on_failure = \"deny\"}]", "query string"),
        ("policy", "[{signed_by_keys = [\"/etc/key\"]}]", "a file"),
        ("registry.upstream", "[{name = \"a.test\", credential_helper = \"pass\"}]", "a command"),
        ("keep.images", "[\"compose.yaml\"]", "name of a file"),
        ("store.capacity", "\"1 MiB\"", "too small"),
        ("store.capacty", "\"1 GiB\"", "did you mean"),
        ("store.capacity", "0\n[node]\nname = \"other\"", "not a valid TOML value"),
        ("store", "{capacity = 0}", "is a table"),
        ("line.rate", "0", "old name of bandwidth.rate"),
    ])
    func refuses(key: String, value: String, reason: String) {
        let found = issues(Self.site([key: value]))
        #expect(found.contains { $0.dropIn == "site" && $0.message.contains(reason) }, "\(found)")
        #expect(!"\(found)".contains("hunter2"))
    }

    @Test func layersAreCheckedTogether() {
        let all = SettingsLayer(origin: "all sites", values: ["store.low_water": "0.6"])
        #expect(issues(all, Self.site(["store.high_water": "0.5"])).map(\.dropIn) == ["all sites"])
        #expect(issues(all, Self.site(["store.high_water": "0.7"])).isEmpty)
    }

    @Test func ownSettingsWinUnderAnyName() throws {
        let values = [
            "store.capacity": "\"1 GiB\"", "store.deduplicate_after": "\"1h\"", "log.level": "\"debug\"",
            "bandwidth.hours": "[\"22:00-06:00 -> 1 Mbit/s\"]", "bandwidth.metered": "true",
        ]
        let parsed = try parse(
            "line.rate = 0\nstore.fold_after = \"2h\"", environment: ["EDGENODE_LOG_LEVEL": "error"],
            Self.site(values))
        let configuration = parsed.configuration
        #expect(configuration.distributed.problem == nil)
        #expect(
            configuration.distributed.overriddenKeys == [
                "bandwidth.hours", "log.level", "store.deduplicate_after",
            ])
        #expect(configuration.store.capacity == 1 << 30 && configuration.bandwidth.isMetered)
        #expect(configuration.log.level == .error && configuration.bandwidth.rates.rules.isEmpty)
        #expect(parsed.text().contains("capacity = \"1 GiB\"  # the head office (site)"))
    }

    @Test func rulesAddUpInTheOrderOfPrecedence() throws {
        let all = SettingsLayer(origin: "all sites", values: ["policy": "[\(Self.rule("all"))]"])
        let parsed = try parse(
            "policy = [\(Self.rule("own"))]", rollout: "policy = [\(Self.rule("rollout"))]", all,
            Self.site(["policy": "[\(Self.rule("site"))]"]))
        let tags = parsed.text().split(separator: "\n").filter { $0.hasPrefix("tag = ") }
        #expect(tags.map { $0.split(separator: "\"")[1] } == ["own", "site", "all", "rollout"])
        #expect(parsed.configuration.policy.count == 4)
    }

    @Test(arguments: [
        ("", 1_000_000), ("line.rate = 0", 1_000_000), ("bandwidth.rate = \"16 Mbit/s\"", 2_000_000),
        ("bandwidth.hours = [\"22:00-06:00 -> 1 Mbit/s\"]", 0), ("fleet.accept_settings = false", 0),
    ])
    func ownLimitsReplaceThoseOfRollouts(own: String, rate: Int) throws {
        let configuration = try parse(own, rollout: "line.rate = \"8 Mbit/s\"").configuration
        #expect(configuration.bandwidth.rates.usual == Int64(rate))
    }

    @Test func aHigherLimitReplacesBothKeys() throws {
        let hours = "[\"00:00-23:00 -> 80 Mbit/s\"]"
        let site = Self.site(["bandwidth.rate": "\"8 Mbit/s\""])
        let all = SettingsLayer(origin: "all sites", values: ["bandwidth.hours": hours])
        for parsed in [try parse("", rollout: "bandwidth.hours = \(hours)", site), try parse("", all, site)] {
            let rates = parsed.configuration.bandwidth.rates
            #expect(rates.usual == 1_000_000 && rates.rules.isEmpty)
        }
    }

    @Test func distributedAddressesGetNoCredentials() throws {
        let own = """
            upstream.proxy_user = "me"
            upstream.proxy_password_file = "/etc/password"
            fleet.unrestricted_settings = true
            registry.upstream = [{name = "own.test", url = "https://own.test"}]
            """
        let values = [
            "upstream.proxy": "\"http://proxy.test\"",
            "registry.upstream": "[{name = \"quay.io\", url = \"https://mirror.test\"}]",
        ]
        let configuration = try parse(own, Self.site(values)).configuration
        #expect(configuration.upstream.proxy != nil && configuration.upstream.proxyPasswordFile == nil)
        let distributed = configuration.registry.entries.filter(\.isDistributed).map(\.upstream)
        #expect(distributed.map(\.host.text) == ["quay.io"] && !distributed[0].passesCredentials)
        let plain = try #require(configuration.withoutDistributedProxy())
        #expect(plain.upstream.proxy == nil && plain.registry == configuration.registry)
        #expect(plain.withoutDistributedProxy() == nil)
    }

    @Test(arguments: [
        ("go.private", "[\"corp.test/*\"]", true),
        ("registry.upstream", "[{name = \"a.test\", url = \"https://b.test\"}]", true),
        (
            "registry.upstream", "[{name = \"a.test\", url = \"https://b.test\", pass_credentials = true}]",
            false
        ),
        ("registry.hosted", "[{name = \"local\"}]", false),
    ])
    func onlyContentOfClientsNarrowsTheSitesRule(key: String, value: String, staysOpen: Bool) throws {
        let layer = Self.site([key: value])
        #expect(try parse("", layer).text().contains("content = [\"*\"]") == staysOpen)
        #expect(try SettingsLayer.check([layer]).isEmpty == staysOpen)
    }

    @Test func pendingChangesOfTheNodeSectionStayPending() throws {
        let running = try parse("node.name = \"old\"").configuration
        let reloaded = try parse("node.name = \"new\"").configuration.reloaded(from: running).0
        let layers = DistributedLayers(profile: [Self.site(["log.format": "\"json\""])])
        #expect(reloaded.applying(layers).node.name == "old")
    }

    @Test(arguments: [("one", true), (nil, true), ("two", false)] as [(String?, Bool)])
    func savedSettingsBelongToOneSite(current: String?, areKept: Bool) {
        var saved = SavedSettings().forSite("one")
        saved.confirmed = [Self.site(["log.level": "\"debug\""])]
        #expect(saved.forSite(current).confirmed.isEmpty != areKept)
    }

    @Test(arguments: ["upstream.proxy = \"http://proxy.test\"", "access.require_login = true"])
    func rolloutsSetNoOtherKeys(text: String) {
        #expect(throws: ConfigurationError.self) { try RolloutSettings(text) }
    }

    @Test func rulesOfRolloutsApplyWithoutAParent() throws {
        let text = "policy = [{registry = \"site\", action = \"allow\"}, \(Self.rule("1"))]"
        let own = try NodeMode.Site.absent.parse().configuration
        let layers = DistributedLayers(rollouts: try RolloutSettings.layer(rules: [text], limits: []))
        #expect(own.applying(layers).policy.count == 2)
    }

    @Test func onlyTheInvalidKeysAreIgnored() throws {
        let values = [
            "store.high_water": "0.5", "upstream.netrc_file": "\"/etc/shadow\"", "future.key": "1",
            "log.level": "\"debug\"",
        ]
        let configuration = try parse("store.low_water = 0.6", Self.site(values)).configuration
        #expect(configuration.distributed.ignoredKeys == ["store.high_water", "future.key"])
        #expect(configuration.distributed.ineffective?.hasSuffix("upstream.netrc_file") == true)
        #expect(configuration.log.level == .debug && configuration.upstream.netrcFile == nil)
    }
}

import FleetConfig
import FleetModel
import NodeTrust
import Problems
import Testing

@testable import NodeConfig

@Suite("Which keys the head office may distribute")
struct SettingScopeTests {
    private static let registry = "registry.upstream = [{name = \"own.test\", token_file = \"/token\"}]\n"
    private static let git = "go.git = [{modules = [\"corp.example/shop\"]}]\n"

    private func parse(_ own: String, _ values: [String: String]...) throws -> NodeConfiguration {
        let layers = DistributedLayers(profile: values.map { SettingsLayer(origin: "site", values: $0) })
        let configuration = try NodeMode.Site.shop.parse(own).configuration.applying(layers)
        #expect(configuration.distributed.problem == nil)
        return configuration
    }

    private func rules(_ configuration: NodeConfiguration) -> [String] {
        configuration.access.settings.rules.map {
            $0.content.map(\.text).joined(separator: ",") + " " + $0.grant.rawValue
        }
    }

    private static func rule(_ content: String, _ grant: String = "grant = \"private\"") -> [String: String] {
        ["access.rule": "[{content = \"\(content)\", who = \"anyone\", \(grant)}]"]
    }

    /// A new key that fails here needs a decision in `SettingScope+Keys.swift`.
    @Test func everyKeyIsDeclaredOnce() throws {
        let parsed = try NodeConfiguration.parse(
            ExampleFileTests.complete, environment: ["HOME": "/"], sections: .ofSite
        ).keys
        let declared = SettingScope.keys.map(\.key)
        #expect(Set(parsed).symmetricDifference(declared).sorted() == [])
        #expect(Set(declared).count == declared.count)
    }

    @Test func anUndeclaredKeyIsRefused() throws {
        var document = try ConfigurationDocument("", file: nil, dropIns: [])
        let line = document.addOrigin("site")
        let reader = ConfigurationReader(
            document, sections: .ofSite, environment: [:], permitted: .unrestricted)
        let table: [String: TOMLNode] = [
            "flag": TOMLNode(value: .flag(true), line: line), "list": TOMLNode(value: .list([]), line: line),
            "pairs": TOMLNode(value: .table([:]), line: line),
        ]
        let section = SectionReader(reader, "store", table, line: line, variableSections: [])
        #expect(!section.read("flag", .flag, or: false))
        #expect(section.list("list").isEmpty && section.pairs("pairs").isEmpty)
        #expect(reader.issues.map(\.key) == ["store.flag", "store.list", "store.pairs"])
    }

    @Test func everyKeyForAFileOrASecretIsLocal() throws {
        func takesPath(_ key: String) -> Bool {
            do {
                _ = try NodeConfiguration.parse(
                    "\(key) = \"./relative\"", environment: ["HOME": "/"], sections: .ofSite)
            } catch {
                return error.issues.contains { $0.message.contains("absolute path") }
            }
            return false
        }
        let endings = "file files dir path command helper secret password token env variable".split(
            separator: " ")
        // `keep.images` takes files too, and refuses them by their values.
        let keys = SettingScope.keys.filter { key, _ in
            endings.contains { key.hasSuffix("_\($0)") || key.hasSuffix(".\($0)") }
                || key != "keep.images" && takesPath(key)
        }
        #expect(keys.count > 20)
        #expect(keys.filter { $0.scope != .local }.map(\.key) == [])
    }

    @Test(arguments: [
        ("upstream.parent", "\"https://a.test\"", [false, false, false]),
        ("sumdb", "[]", [false, false, true]),
        ("access.trusted_proxies", "[\"10.0.0.0/8\"]", [false, true, true]),
        ("go.hosted", "[{modules = [\"*\"], pull = [\"anyone\"]}]", [false, true, true]),
        ("log.level", "\"debug\"", [true, true, true]),
    ])
    func aKeyAppliesAsItsScopeSays(key: String, value: String, applies: [Bool]) throws {
        let nodes = [Self.registry, "", Self.registry + "fleet.unrestricted_settings = true"]
        for (own, applies) in zip(nodes, applies) {
            var configuration = try parse(own, [key: value])
            #expect((configuration.distributed.ineffective == nil) == applies)
            configuration.distributed = AppliedLayers()
            #expect((configuration != (try parse(own))) == applies)
        }
        #expect((SettingsLayer.refusal(ofKey: key, isUnrestricted: false) == nil) == applies[1])
        #expect((SettingsLayer.refusal(ofKey: key, isUnrestricted: true) == nil) == applies[2])
        try SettingsLayer.check([SettingsLayer(origin: "site", values: [key: value])])
    }

    @Test(arguments: [
        ("*", ["oci/site,go/corp.example private"]), ("oci", ["oci/site private"]),
        ("oci/site/till", ["oci/site/till private"]), ("oci/own.test", []), ("oci/*/till", []),
        ("oci/re:.*", []),
    ])
    func aDistributedRuleGrantsOnlyHostedContent(content: String, expected: [String]) throws {
        for grant in ["grant = \"private\"", "give = \"private\""] {
            #expect(Array(rules(try parse(Self.registry, Self.rule(content, grant))).dropLast()) == expected)
        }
        #expect(rules(try parse("", Self.rule(content))).first == "\(content) private")
    }

    @Test func aRuleWithoutEffectKeepsTheRulesBelowIt() throws {
        let configuration = try parse(
            Self.registry, Self.rule("*", "grant = \"nothing\""), Self.rule("oci/own.test"))
        #expect(rules(configuration).first == "* nothing")
    }

    @Test func theProfileDoesNotOpenOwnSourcesWithItsNames() throws {
        #expect(
            rules(try parse(Self.git)) == ["go/corp.example/shop public", "oci/site,go/corp.example private"])
        let hosting = try parse("registry.hosted = [{name = \"site\"}]")
        #expect(rules(hosting) == ["go/corp.example private"])
        #expect(hosting.siteConflicts.contains { $0.text.contains("own registry site") })
    }

    @Test(arguments: [registry, git, "registry.docker_config = \"/config.json\""])
    func ownSourcesKeepTheirOwnRoute(own: String) throws {
        let values = ["upstream.proxy": "\"http://proxy.test\"", "upstream.no_proxy": "[\"*.test\"]"]
        let upstream = try parse(own, values).upstream
        #expect(upstream.proxy != nil && upstream.caFiles.count == 1)
        let route = upstream.forOwnSources
        #expect(route.proxy == nil && route.noProxy.isEmpty && route.caFiles.isEmpty)
        #expect(try parse("", values).upstream.forOwnSources.proxy != nil)
    }
}

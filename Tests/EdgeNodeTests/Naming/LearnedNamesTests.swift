import Access
import Foundation
import GoModule
import HTTPFront
import NodeConfig
import NodeEnvironment
import NodeTestSupport
import OCI
import Routing
import Selectors
import Testing

@testable import FleetFeature
@testable import HostingFeature

@Suite("Names learned from other nodes")
struct LearnedNamesTests {
    private static let parent = "[upstream]\nparent = \"https://hq.example:4890\"\n"

    /// Written from the description in Sources/Gossip/wire-formats.md, not by the program.
    private func fixture() throws -> [UInt8] {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../..")
        return Array(try Data(contentsOf: tests.appending(path: "Data/names/names-v1.json")))
    }

    private func configuration(_ text: String) throws -> NodeConfiguration {
        var configuration = try NodeConfiguration.parse(text, environment: ["HOME": "/h"]).configuration
        configuration.inherited = try LearnedNames(parsing: try fixture()).table(for: configuration)
        return configuration
    }

    private func meaning(_ path: String, _ text: String) throws -> String {
        let directory = try configuration(text).registryDirectory()
        return (try? directory.resolve(path: path, namespace: nil).repository.description) ?? "refused"
    }

    @Test(arguments: [
        ("site/till", parent, "site/till"),
        ("team/app", parent, "site/team/app"),
        ("shop/till", parent, "shop/till"),
        ("docker.io/site/till", parent, "docker.io/site/till"),
        ("hub.corp.example/base/os", parent, "registry.corp.example/platform/base/os"),
        ("team/app", parent + "[registry]\ndefault = \"docker.io\"", "site/team/app"),
        ("team/app", parent + "[registry]\ndefault = \"index.docker.io\"", "docker.io/team/app"),
        ("team/app", parent + "[registry]\ndefault = \"elsewhere\"", "elsewhere/team/app"),
        ("other/app", parent + "[[registry.upstream]]\nname = \"other\"", "other/app"),
        (
            "site/till",
            parent + "[registry]\npublic = false\n[[registry.upstream]]\nname = \"docker.io\"", "refused"
        ),
        (
            "hub.corp.example/app",
            parent
                + "[[access.rule]]\ncontent = \"oci/hub.corp.example\"\nwho = \"anyone\"\ngive = \"nothing\"",
            "hub.corp.example/app"
        ),
        // The parent has a new address, and has not answered there yet.
        ("site/till", "[upstream]\nparent = \"https://new.example\"", "site/till"),
        // Without a parent only the members' names are left.
        ("site/till", "", "docker.io/site/till"),
        ("shop/till", "", "refused"),
    ])
    func learnedNamesResolvePathsUnlessConfiguredLocally(path: String, text: String, expected: String) throws
    {
        #expect(try meaning(path, text) == expected)
    }

    @Test func childNodesGetThePrivateGlobsAndPublicRegistriesOfAllParents() throws {
        let text = """
            [upstream]
            parent = ["https://one.example", "https://two.example"]
            [go]
            private = ["own.example", "re:.*[.]corp"]
            """
        var configuration = try NodeConfiguration.parse(text, environment: ["HOME": "/h"]).configuration
        var known = LearnedNames()
        #expect(known.table(for: configuration).isUnknown)
        for (url, name) in zip(configuration.upstream.parents, ["one", "two"]) {
            var table = NameTable()
            table.registries = [NameTable.Registry(host: try RegistryHost("private.\(name).example"))]
            table.mirrored = [try RegistryHost("open.\(name).example")]
            table.privateModules = [
                try ModulePattern("git.\(name).example"), try ModulePattern("own.example"),
            ]
            known.parents[url.description] = table
        }
        configuration.inherited = known.table(for: configuration)
        let table = try configuration.nameTable(logins: [])
        #expect(table.privateModules.map(\.text) == ["own.example", "git.one.example", "git.two.example"])
        #expect(table.mirrored.map(\.text).suffix(2) == ["open.one.example", "open.two.example"])
        #expect(
            table.registries.filter(\.isPrivate).map(\.host.text) == [
                "private.one.example", "private.two.example",
            ])
    }

    @Test func inheritedRegistriesUseLocalFreshFor() throws {
        let directory = try configuration(Self.parent + "[registry]\nfresh_for = \"7s\"").registryDirectory()
        for path in ["site/till", "images.corp.example/till"] {
            #expect(try directory.resolve(path: path, namespace: nil).upstream.freshFor == .seconds(7))
        }
    }

    @Test func tellsAnonymousClientThatRuleIsMissing() {
        let refusal = Admission.anonymous.refusal(ofPrivate: "site/till", to: Request(target: "/v2/"))
        #expect(refusal.status.code == 403 && refusal.reason.contains("no access rule"))
    }

    @Test func commandsResolveShortRegistryNamesAndDockerHub() throws {
        let parser = try PinPattern(try configuration(Self.parent))
        #expect(
            try parser.parse(["site/till:5", "site/*", "docker.io/site/till:5", "nginx"]) == [
                "oci/site/till:5", "oci/site/*", "oci/docker.io/site/till:5",
                "oci/docker.io/library/nginx:latest",
            ])
    }

    @Test(arguments: [
        "corp.test", "corp.test/*", "*.corp.test", "git.corp.test/team-*/lib", "corp.test/*-go",
    ])
    func hashedGlobsMatchLikePlainGlobs(text: String) throws {
        let pattern = try ModulePattern(text)
        var names = HashedNames(salt: 1)
        let isHashed = names.insert(pattern)
        let read = try HashedNames(parsing: names.encoded)
        #expect(isHashed && read == names)
        for path in [
            "corp.test", "corp.test/lib", "corp.test/lib-go/v2", "git.corp.test/team-a/lib",
            "git.corp.test/other/lib",
            "corp.testing/lib", "example.com/corp.test",
        ] {
            let module = try ModulePath(path)
            #expect(read.contains(module) == pattern.matches(module), "\(path)")
        }
    }

    @Test func doesNotHashWildcardHostButReadsFixture() throws {
        var names = HashedNames(salt: 1)
        for text in ["*", "*/lib", "*corp*", "re:.*"] { names.insert(try ModulePattern(text)) }
        #expect(names.isEmpty)
        let hashed = try #require(try configuration("").inherited.hashed.first)
        #expect(hashed.contains(try ModulePath("shop.test/lib")))
    }

    @Test(arguments: [
        [["* -> mirror/*"]], [["a/* -> b/*", "b/* -> c/*"]], [["*/x/* -> y/*"], ["* -> m/*"]],
        [["a/x -> b/x"]],
    ])
    func requestsNameThatParentRewritesToCanonicalName(stages: [[String]]) {
        let rules = stages.map { stage in
            stage.map { text in
                let sides = text.split(separator: " -> ").map { String($0) }
                return RepositoryRewrite(from: sides[0], to: sides[1])
            }
        }
        let chain = RewriteChain(rules)
        for name in ["a/x", "b/x", "mirror/app", "a/x/z", "plain"] {
            let canonical = chain.applied(to: name)
            #expect(chain.applied(to: chain.source(of: canonical)) == canonical, "\(name)")
            // The same table on the branch changes nothing.
            #expect(chain.applied(to: name, after: rules[0]) == canonical, "\(name)")
        }
    }

    @Test func aMutatedNameTableIsRejectedOrUsable() throws {
        var (mutator, accepted) = (Mutator(seed: 36), 0)
        var known = try LearnedNames(parsing: try fixture())
        let parent = try #require(known.parents.keys.min())
        var original = try #require(known.parents[parent])
        original.hosts = [try RegistryHost("hq.example:4890")]
        original.registries[0].isHosted = true
        original.mirrored = [try RegistryHost("open.example")]
        original.privateModules = [try ModulePattern("git.corp.example/*")]
        let bytes = original.encoded
        var configuration = try configuration(Self.parent)
        for _ in 0..<2000 {
            guard let table = try? NameTable(parsing: mutator.mutated(bytes)) else { continue }
            accepted += 1
            #expect(try NameTable(parsing: table.encoded) == table)
            known.parents[parent] = table
            configuration.inherited = known.table(for: configuration)
            _ = try? configuration.registryDirectory().resolve(path: "site/app", namespace: "hq.example:4890")
            _ = try? configuration.nameTable(logins: []).encoded
        }
        #expect(accepted > 20)
    }

    @Test func mutatedInputIsRejectedOrRoundTrips() throws {
        var mutator = Mutator(seed: 35)
        let file = try fixture()
        let record = try #require(try LearnedNames(parsing: file).members.values.first).encoded
        var configuration = try configuration(Self.parent)
        let module = try ModulePath("shop.test/lib")
        var accepted = 0
        for _ in 0..<2000 {
            if let names = try? HashedNames(parsing: mutator.mutated(record)) {
                _ = names.contains(module)
                #expect(try HashedNames(parsing: names.encoded) == names)
            }
            guard let known = try? LearnedNames(parsing: mutator.mutated(file)) else { continue }
            accepted += 1
            #expect(try LearnedNames(parsing: try known.encoded()) == known)
            configuration.inherited = known.table(for: configuration)
            _ = try? configuration.registryDirectory().resolve(
                path: "hub.corp.example/base/os", namespace: nil)
        }
        #expect(accepted > 100)
        #expect(throws: (any Error).self) {
            try NameTable(parsing: NameTable().encoded + [UInt8](repeating: 0x20, count: NameTable.byteLimit))
        }
    }
}

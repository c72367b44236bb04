import ClientJoin
import FleetConfig
import FleetModel
import Gossip
import Logging
import NodeConfig
import NodeEnvironment
import NodeTrust
import ServerTesting
import Support
import Testing

@testable import FleetSiteJoin
@testable import NodeTestSupport

@Suite("A node that joins a site")
struct JoiningNodeTests {
    private static let key = "edgenode-ed25519:11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"
    private static let memberList = "cluster = { secret_file = \"/secret\", member = [{ key = \"\(key)\" }] }"
    private static let parent = "upstream.parent = \"https://hq.test\""

    /// Saving an enrollment validates it with the sections of the program.
    init() { SectionList.installed = .ofSite }

    private func enrollment(key: String, login: String = "login") -> SiteEnrollment {
        let profile = SiteProfile(
            site: SiteRecord(id: "1", name: "shop"),
            secret: Base64URL.encode([UInt8](repeating: 1, count: 32)),
            parents: ["https://hq.test"], signers: [])
        return SiteEnrollment(id: "1", key: key, login: login, profile: profile)
    }

    @Test(arguments: [
        ("", false, false), (parent, false, true), ("[[registry.hosted]]\nname = \"local\"", false, true),
        (memberList, false, true), ("", true, false), (parent, true, false), (memberList, true, true),
    ])
    func keepsOnlyAKeyThatWasSetUpByHand(text: String, isEnrolled: Bool, expected: Bool) throws {
        let saved = isEnrolled ? enrollment(key: Self.key) : nil
        let parsed = try NodeConfiguration.parse(text, environment: ["HOME": "/h"], sections: .ofSite) { _ in
            saved
        }
        #expect(parsed.configuration.keepsKeyWhenJoining == expected)
    }

    @Test func savesOnlyEnrollmentsThatANodeCanStartWith() throws {
        let folder = try TemporaryDirectory()
        let defects: [(inout SiteProfile) -> Void] = [
            { $0.parents = ["htt?s://"] }, { $0.signers = ["typo"] }, { $0.secret = "short" },
            { $0.site.name = "a b" },
        ]
        for defect in defects {
            var invalid = enrollment(key: Self.key)
            defect(&invalid.profile)
            #expect(throws: (any Error).self) { try invalid.save(in: DataDirectory(folder.path)) }
        }
        #expect(try folder.contents == [])
    }

    @Test func aRefreshDoesNotUndoALaterJoin() throws {
        let folder = try TemporaryDirectory()
        let data = DataDirectory(folder.path)
        try enrollment(key: Self.key, login: "new").save(in: data)
        #expect(try !enrollment(key: Self.key, login: "old").save(in: data, isRefresh: true))
        #expect(try SiteEnrollment.read(in: folder.path)?.login == "new")
    }

    @Test func restartsOnceTheEnrollmentHasTheNodesKey() async throws {
        let folder = try TemporaryDirectory()
        let file = try folder.write("node.data_dir = \"\(folder.path)\"", to: "node.toml")
        let data = DataDirectory(folder.path)
        let own = "\(try data.loadOrCreateKey().id)"
        let clock = ManualClock()
        let reading: @Sendable () throws -> NodeConfiguration = {
            try ConfigurationFile.load(file, environment: [:], sections: .ofSite).parsed.configuration
        }
        let watcher = EnrollmentWatcher(try reading(), logger: Logger(label: "test"), clock: clock) { _, _ in
            Issue.record("the node has no token file")
        }
        async let next = watcher.next(reading: reading)

        try enrollment(key: Self.key).save(in: data)
        // The second wait ends after a whole round in which the watcher has seen the other key.
        for _ in 0..<2 { #expect(await FilePoller.wait { true }) }
        try enrollment(key: own).save(in: data)
        let restarted = await next
        #expect(restarted?.enrollment?.key == own)
        withExtendedLifetime(folder) {}
    }
}

import Problems
import ServerTesting
import Testing

@testable import SiteClients

struct ClientTableTests {
    private static let start = FakeTime.seconds
    private static let day: Int64 = 86_400

    private var table = ClientTable(at: start)
    private var now = start

    init() {
        table.addresses = SiteAddresses(own: ["10.0.0.2"], mappedNames: ["hq.example"], tracksPulls: true)
    }

    /// A revision with an index `index-NAME` for four platforms, and an image that all revisions share.
    private static func revision(_ name: String, registry: String = "hq.example") -> WatchedRevision {
        var revision = WatchedRevision(fingerprint: name, registries: [registry])
        revision.manifests["shared"] = WatchedRevision.Manifest(isNew: false)
        revision.manifests["index-\(name)"] = WatchedRevision.Manifest(registry: registry)
        for platform in ["amd64", "arm64", "s390x", "riscv64"] {
            revision.manifests["\(platform)-\(name)"] = WatchedRevision.Manifest(
                registry: registry, platform: "linux/\(platform)", index: "index-\(name)")
        }
        return revision
    }

    private mutating func setUp(
        _ query: String, from client: String = "10.0.0.7", hosts: [String] = ["10.0.0.2"]
    ) {
        table.noteSettings(
            ClientContact(query: query + "&script=2"), from: client, hosts: hosts, registries: ["hq.example"],
            at: now)
    }

    private mutating func pull(_ digest: String, by client: String = "10.0.0.7", host: String = "hq.example")
    {
        table.notePull(of: digest, by: client, host: host, at: now)
    }

    private mutating func problems(after seconds: Int64 = 0) -> [String] {
        now += seconds
        table.review(at: now)
        return table.problems(at: now).map(\.description)
    }

    private var codes: [String] { table.problems(at: now).map(\.code) }

    private var platforms: [String] {
        var reviewed = table
        reviewed.review(at: now)
        let chosen = reviewed.stored.platforms?.choose(besides: "linux/amd64", for: "app") {
            table.openRollouts($0)?.contains("app") != false
        }
        return chosen?.chosen.filter { $0 != "linux/amd64" } ?? []
    }

    @Test mutating func countsTheClientsOfTheActiveRevision() {
        table.watch(Self.revision("1"), of: "app", isNew: true)
        #expect(table.clientCount(of: "app") == 0)
        for client in ["10.0.0.7", "::ffff:10.0.0.7", "10.0.0.2", "127.0.0.1"] { pull("index-1", by: client) }
        pull("shared", by: "10.0.0.8")
        #expect(table.clientCount(of: "app") == 2)
        table.noteFailedPull(of: "arm64-1", by: "127.0.0.1")
        table.watch(Self.revision("1"), of: "app", isNew: true)
        #expect(table.clientCount(of: "app") == 1)
        table.watch(Self.revision("2"), of: "app", isNew: true)
        table.watch(Self.revision("1"), of: "app", isNew: true)
        #expect(table.clientCount(of: "app") == 0, "a rollback has to be pulled again")
    }

    @Test mutating func aRevisionThatWasActiveUnobservedHasAnUnknownCount() {
        table.watch(Self.revision("1"), of: "app", isNew: false)
        table.watch(Self.revision("1"), of: "app", isNew: true)
        #expect(table.clientCount(of: "app") == nil)
        table.watch(Self.revision("2"), of: "app", isNew: true)
        var restarted = ClientTable(table.stored, at: now)
        restarted.watch(Self.revision("2"), of: "app", isNew: false)
        #expect(restarted.clientCount(of: "app") == 0)
    }

    @Test mutating func aClientKeepsItsRecordAtANewAddress() {
        table.watch(Self.revision("1"), of: "app", isNew: true)
        setUp("client=a&name=till")
        pull("index-1")
        pull("index-1", by: "10.0.0.9")
        setUp("client=a&name=till", from: "10.0.0.9")
        #expect(table.clientCount(of: "app") == 1)
        table.noteUninstall(ClientContact(query: nil), from: "10.0.0.9")
        #expect(table.stored.clients.isEmpty)
    }

    @Test(arguments: [
        ("name=till&refresh=no", ["10.0.0.2"], true),
        ("name=till&refresh=no", ["10.0.0.2", "10.0.0.3"], false),
        ("name=till&refresh=no", ["cache.example"], false),
        ("name=till&refresh=no", ["127.0.0.1"], false),
        ("name=till&refresh=yes", ["10.0.0.2"], false),
        ("", ["10.0.0.2"], false),
    ])
    mutating func aChangedAddressCutsOffOnlyClientsThatDependOnIt(
        query: String, hosts: [String], isProblem: Bool
    ) {
        table.addresses.peers = ["10.0.0.3"]
        setUp(query, hosts: hosts)
        #expect(problems().isEmpty)
        table.addresses.own = ["10.0.0.5"]
        #expect(
            problems().contains { $0.contains("till at 10.0.0.7") && $0.contains("10.0.0.2") } == isProblem)
        #expect(problems().count == (isProblem ? 1 : 0))
        #expect(problems(after: 14 * Self.day).isEmpty)
    }

    @Test(arguments: [(60, true), (7200, false)] as [(Int64, Bool)])
    mutating func aRefreshingClientIsCutOffOnlyIfItWasOnAndDoesNotReturn(silence: Int64, isProblem: Bool) {
        setUp("name=till&refresh=yes")
        table.addresses.own = ["10.0.0.5"]
        #expect(problems(after: silence).isEmpty)
        #expect(problems(after: 600).isEmpty != isProblem)
        setUp("name=till&refresh=yes", hosts: ["10.0.0.5"])
        #expect(problems().isEmpty)
    }

    @Test(arguments: [("hq.example", true), ("10.0.0.2", true), ("cache.example", false)])
    mutating func aClientKnownByItsPullsIsCutOffUntilItPullsAgain(host: String, isProblem: Bool) {
        pull("any", host: host)
        table.addresses.own = ["10.0.0.5"]
        #expect(problems().isEmpty != isProblem)
        pull("any")
        #expect(problems().isEmpty)
    }

    @Test mutating func aMissingRegistryIsAProblemUnlessTheClientRefreshes() {
        setUp("name=manual&refresh=no")
        setUp("name=chosen&registry=hq.example", from: "10.0.0.8")
        setUp("name=automatic&refresh=yes", from: "10.0.0.9")
        table.watch(Self.revision("1", registry: "quay.io"), of: "app", isNew: true)
        #expect(problems().first?.hasPrefix("1 client (manual at 10.0.0.7) cannot pull from quay.io") == true)
        pull("index-1")
        #expect(problems(after: 600).isEmpty)
        setUp("name=automatic&refresh=yes", from: "10.0.0.9")
        #expect(problems().first?.contains("add a [[registry.upstream]]") == true)
        #expect(problems(after: 900).isEmpty, "the client is switched off")
    }

    @Test mutating func aFailedRefreshIsReportedAsStablePrintableText() {
        setUp("name=a%1B[2J%0A&refresh=yes&applied=disk+full%07" + String(repeating: "%C3%A4", count: 500))
        let first = problems()
        #expect(
            first.first?.hasPrefix(
                "1 client (a?[2J? at 10.0.0.7) failed to apply the settings (\"disk full??") == true)
        #expect(first.allSatisfy { $0.utf8.count <= 420 })
        let saved = table.stored
        now += 60
        setUp("name=a%1B[2J%0A&refresh=yes&applied=other")
        #expect(problems() == first)
        #expect(!table.stored.differsEssentially(from: saved))
        #expect(problems(after: 900).isEmpty, "the client is switched off")
        setUp("refresh=yes&applied=ok")
        #expect(problems().isEmpty)
    }

    @Test mutating func aClientWithAnEarlierScriptIsAProblemUntilItIsSetUpAgainOrRetired() {
        for end in ["setup", "retirement"] {
            table.noteSettings(
                ClientContact(query: "name=till&refresh=yes"), from: "10.0.0.7", hosts: ["10.0.0.2"],
                registries: [], at: now)
            #expect(problems().first?.hasPrefix("1 client (till at 10.0.0.7) must be set up again") == true)
            if end == "setup" { setUp("name=till&refresh=yes") } else { now += 14 * Self.day }
            #expect(problems().isEmpty)
        }
    }

    @Test mutating func allProblemsAreListedAtOnce() {
        table.addresses.own = ["10.0.0.2", "10.0.0.3"]
        setUp("name=a&refresh=no&applied=disk+full")
        setUp("name=b&refresh=no&applied=no+awk", from: "10.0.0.8", hosts: ["10.0.0.3"])
        table.watch(Self.revision("1", registry: "quay.io"), of: "app", isNew: true)
        table.watch(Self.revision("2", registry: "ghcr.io"), of: "tools", isNew: true)
        table.addresses.own = ["10.0.0.5"]
        table.review(at: now)
        #expect(
            table.problems(at: now).map { "\($0.code) \($0.subject)" } == [
                "clients_cut_off 10.0.0.2", "clients_cut_off 10.0.0.3", "client_registry_missing ghcr.io",
                "client_registry_missing quay.io", "client_setup_failed 10.0.0.7",
                "client_setup_failed 10.0.0.8",
            ])
    }

    @Test mutating func manyReasonsMakeFewProblemsThatCountAllClients() {
        for number in 0..<50 { setUp("refresh=yes&applied=error+\(number)", from: "10.0.1.\(number)") }
        let counts = table.problems(at: now).compactMap { $0.facts["count"].flatMap { Int($0) } }
        #expect(counts.count == ClientTable.groupLimit && counts.reduce(0, +) == 50)
    }

    @Test mutating func aPendingRestartReplacesAnotherFailureAtOnce() {
        setUp("name=till&refresh=yes&applied=disk+full")
        setUp("name=till&refresh=yes&applied=waits&code=restart_pending")
        #expect(codes == ["restart_pending"])
        setUp("name=till&refresh=no&applied=waits&code=restart_pending")
        #expect(codes == ["restart_unconfirmed"])
        setUp("name=till&refresh=yes&applied=waits&code=of_a_later_release")
        #expect(codes == ["client_setup_failed"])
        setUp("name=till&refresh=yes&applied=ok")
        #expect(codes.isEmpty)
    }

    @Test(arguments: [
        ("applied=docker+pulls+from+the+nodes+only+after+a+restart+of+dockerd", true),
        ("applied=docker+does+not+pull+(x509).+Restart+dockerd+when+its+containers+may+stop", true),
        ("applied=docker+does+not+pull+(x509).+Restart+dockerd+when+its+containers+may+stop&script=2", false),
        ("applied=docker+does+not+pull+(disk+full).+Restart+dockerd+when+its+containers+may+stop", false),
        ("applied=podman+does+not+pull+(x509).+Add+the+node", false),
    ])
    func onlyTheMessageOfAnEarlierScriptIsClassified(query: String, isPending: Bool) {
        #expect((ClientContact(query: query).code == ClientContact.restartPending) == isPending)
    }

    @Test mutating func recordsAreBoundedAndExpire() {
        pull("any")
        for number in 0..<1100 { setUp("", from: "10.1.\(number / 256).\(number % 256)") }
        #expect(table.stored.clients.count == ClientTable.clientLimit)
        #expect(table.stored.clients["10.0.0.7"] != nil)
        _ = problems(after: ClientTable.lifetime)
        #expect(table.stored.clients.isEmpty)
    }

    @Test mutating func aCopyOfAllPlatformsAddsNone() {
        table.watch(Self.revision("1"), of: "app", isNew: true)
        for platform in ["arm64", "amd64", "s390x"] { pull("\(platform)-1") }
        #expect(platforms.isEmpty)
        pull("arm64-1", by: "10.0.0.8")
        #expect(platforms == ["linux/arm64"])
    }

    @Test mutating func earlierPlatformsKeepTheirPlace() {
        let declared = ["amd64", "vax", "aarch64", "arm/v6", "s390x", "s390x", "s390x"]
        for (number, name) in declared.enumerated() {
            setUp("platform=linux/\(name)", from: "10.0.1.\(number)")
        }
        #expect(platforms == ["linux/arm64", "linux/arm/v6"])
    }

    @Test mutating func aFloodOfRecordsDisplacesNoPlatform() {
        table.watch(Self.revision("1"), of: "app", isNew: true)
        setUp("client=a&name=till")
        pull("arm64-1")
        table.noteUninstall(ClientContact(query: "client=a&name=till"), from: "10.0.0.9")
        now += 1
        for number in 0..<1100 {
            let address = "10.1.\(number / 256).\(number % 256)"
            pull(["s390x-1", "riscv64-1", "arm64-1"][number % 3], by: address)
            if number % 3 == 2 { pull("s390x-1", by: address) }
        }
        #expect(table.stored.clients["10.0.0.7"] == nil)
        #expect(platforms == ["linux/arm64", "linux/s390x"])
    }

    @Test mutating func declaredPlatformsDoNotKeepOutOneThatIsPulled() {
        table.watch(Self.revision("1"), of: "app", isNew: true)
        setUp("platform=linux/s390x", from: "10.0.1.1")
        setUp("platform=linux/riscv64", from: "10.0.1.2")
        pull("arm64-1")
        pull("s390x-1", by: "10.0.1.1")
        pull("riscv64-1", by: "10.0.1.2")
        #expect(platforms == ["linux/s390x", "linux/riscv64", "linux/arm64"])
    }

    @Test mutating func aCallerThatMayNotPullLeavesNoTrace() {
        table.watch(Self.revision("1"), of: "app", isNew: true)
        setUp("name=early&platform=linux/s390x&applied=failed", from: "192.168.50.6")
        pull("index-1", by: "192.168.50.6")
        table.openRollouts = { $0.hasPrefix("10.") ? ["app"] : [] }
        let before = table.stored
        setUp("name=guest&platform=linux/riscv64&applied=failed", from: "192.168.50.7")
        pull("riscv64-1", by: "192.168.50.7")
        #expect(table.stored == before)
        #expect(platforms.isEmpty && table.clientCount(of: "app") == 0)
        #expect(problems().isEmpty)
        table.notePull(of: "arm64-1", by: "192.168.50.8", logins: ["app"], host: nil, at: now)
        #expect(platforms == ["linux/arm64"] && table.clientCount(of: "app") == 1)
    }

    @Test mutating func aClientOfOneRolloutHasNoEffectOnAnother() {
        table.watch(Self.revision("1", registry: "quay.io"), of: "app", isNew: true)
        table.watch(Self.revision("2"), of: "tools", isNew: true)
        table.openRollouts = { _ in ["tools"] }
        setUp("name=kiosk&refresh=no")
        pull("arm64-2")
        #expect(platforms.isEmpty && table.clientCount(of: "tools") == 1)
        #expect(problems().isEmpty)
    }

    @Test mutating func aPlatformEndsAfterThreeRevisionsAndFiveWeeks() {
        setUp("platform=linux/arm64")
        for name in ["1", "2"] { table.watch(Self.revision(name), of: "app", isNew: true) }
        now += 35 * Self.day
        #expect(platforms == ["linux/arm64"])
        table.watch(Self.revision("3"), of: "app", isNew: true)
        #expect(platforms.isEmpty)
        now -= 1
        #expect(platforms == ["linux/arm64"])
    }
}

import Gossip
import Problems
import Testing

@testable import NodeConfig

@Suite("Resolving a node's mode")
struct NodeModeTests {
    private static let token = "cluster.join_token_file = \"/token\"\n"
    private static let secret = "cluster.kubernetes_secret = \"pods\"\n"
    private static let pod = ["KUBERNETES_SERVICE_HOST": "10.0.0.1", "KUBERNETES_SERVICE_PORT": "443"]

    private func describe(_ cluster: NodeMode.Cluster) -> String {
        switch cluster {
        case .invitation(let file): "invitation \(file ?? "-")"
        case .kubernetes(let file): "kubernetes \(file ?? "-")"
        case .memberList(let list): "list \(list.members.count) \(list.secretFile)"
        case .site(let list, let name, _): "\(name) \(list.members.count) \(list.secretFile)"
        }
    }

    private static let clusters: [(NodeMode.Site, String, String)] = [
        (.absent, "", "invitation -"),
        (.absent, token, "invitation /token"),
        (.absent, secret, "kubernetes -"),
        (.absent, secret + token, "kubernetes /token"),
        (.absent, TestKeys.memberList, "list 1 /secret"),
        (.shop, "", "shop 2 /data/site/cluster.secret"),
        (.shop, secret + token, "shop 2 /data/site/cluster.secret"),
        (.shop, TestKeys.memberList, "list 1 /secret"),
        (.shop, "cluster.revocation_max_age = \"1d\"", "invitation -"),
        (.damaged, secret + token, "invitation /token"),
        (.damaged, TestKeys.memberList, "list 1 /secret"),
    ]

    @Test(arguments: clusters)
    func resolvesTheCluster(site: NodeMode.Site, text: String, expected: String) throws {
        let mode = try site.parse(text, Self.pod).configuration.mode
        #expect(describe(mode.cluster) == expected)
        #expect(mode.site == site)
    }

    @Test func ignoresTheSecretOutsideAPod() throws {
        #expect(
            try NodeMode.Site.absent.parse(Self.secret).configuration.mode.cluster
                == .invitation(tokenFile: nil))
    }

    private static let parents: [(NodeMode.Site, String, [String])] = [
        (.absent, "", []),
        (.absent, "parent = [\"cluster\", \"https://a.test\"]", ["cluster", "a.test"]),
        (.shop, "", ["login@hq.test"]),
        (.shop, "parent = \"https://hq.test\"", ["login@hq.test"]),
        (.shop, "parent = [\"https://hq.test\", \"https://a.test\"]", ["hq.test", "a.test"]),
        (.shop, "parent = \"cluster\"", ["cluster"]),
        (.shop, "parent_token_file = \"/own\"", ["hq.test"]),
        (.shop, "parent_user = \"u\"\nparent_password_file = \"/own\"", ["hq.test"]),
        (.damaged, "", ["corrupt-enrollment.invalid"]),
        (.damaged, "parent = \"https://a.test\"", ["a.test"]),
    ]

    @Test(arguments: parents)
    func logsInOnlyAtTheHeadOffice(site: NodeMode.Site, text: String, expected: [String]) throws {
        let found = try site.parse("[upstream]\n" + text).configuration.mode.parents.map { parent -> String in
            switch parent {
            case .url(let upstream), .site(let upstream): upstream.base.origin.host
            case .cluster: "cluster"
            case .enrollment(let upstream, let login): "\(login)@\(upstream.base.origin.host)"
            }
        }
        #expect(found == expected)
    }

    @Test func reloadKeepsTheKindOfClusterButReplacesItsMembers() throws {
        var alone = SiteEnrollment.shop
        alone.profile.site.nodes.removeFirst()
        let running = try NodeMode.Site.enrolled(alone).parse().configuration
        let grown = try NodeMode.Site.shop.parse().configuration.reloaded(from: running).0
        #expect(describe(grown.mode.cluster) == "shop 2 /data/site/cluster.secret")

        let standalone = try NodeMode.Site.absent.parse().configuration
        let (next, report) = try NodeMode.Site.absent.parse(TestKeys.memberList).configuration.reloaded(
            from: standalone)
        #expect(next.mode.cluster == .invitation(tokenFile: nil))
        #expect(report.needRestart == ["cluster"])
    }

    @Test func reloadEndsCorruptionOnlyWithAValidEnrollment() throws {
        let running = try NodeMode.Site.damaged.parse().configuration
        #expect(
            try NodeMode.Site.absent.parse().configuration.reloaded(from: running).0.mode.site == .damaged)
        #expect(try NodeMode.Site.shop.parse().configuration.reloaded(from: running).0.mode.site == .shop)
    }

    @Test func followsAChangedUpstreamSection() throws {
        var configuration = try NodeMode.Site.shop.parse().configuration
        configuration.upstream = UpstreamSettings()
        #expect(configuration.mode.parents.isEmpty)
    }

    private static let misfits: [(NodeMode.Site, String, [String])] = [
        (.absent, "", ["secret_file", "[[cluster.member]]", "edgenode site", "pod"]),
        (.absent, secret, ["secret_file", "[[cluster.member]]", "edgenode site", "invite"]),
        (.absent, TestKeys.memberList, ["edgenode cluster", "invite", "edgenode site", "pod"]),
        (.shop, "", ["edgenode cluster", "invite", "secret_file", "[[cluster.member]]", "pod"]),
    ]

    @Test(arguments: misfits)
    func remediesDoNotNameAnotherMode(site: NodeMode.Site, text: String, words: [String]) throws {
        let cluster = try site.parse(text, Self.pod).configuration.mode.cluster
        let remedies = [
            cluster.admissionRemedy, cluster.cloneRemedy, cluster.rotationRemedy, cluster.trustRemedy,
            cluster.discoveryRemedy, cluster.remedy(granting: "private", to: "NODE"),
        ]
        for remedy in remedies { #expect(words.filter { remedy.contains($0) } == [], "\(remedy)") }
    }

    @Test func anEnrolledNodeAdvisesNoOtherKindOfCluster() throws {
        let cluster = try NodeMode.Site.shop.parse().configuration.mode.cluster
        let excluded = try NodeMode.Site.shop.parse("cluster.revocation_max_age = \"1d\"").configuration.mode
        let refusal = cluster.correctingAdvice(in: "the peer rejected this node: \(TrustError.notListed)")
        #expect(refusal.hasPrefix("the peer rejected this node: its key is not in the member list"))
        for advice in [
            refusal, cluster.discoveryRemedy, cluster.remoteMemberRemedy, excluded.standaloneRemedy,
        ] {
            for words in ["cluster.member", "cluster.seeds", "edgenode cluster"] {
                #expect(!advice.contains(words), "\(advice)")
            }
        }
    }

    @Test func aMemberListKeepsTheAdviceOfARefusal() throws {
        let cluster = try NodeMode.Site.absent.parse(TestKeys.memberList).configuration.mode.cluster
        #expect(cluster.correctingAdvice(in: "\(TrustError.notListed)").contains("[[cluster.member]]"))
    }

    @Test func aCorruptEnrollmentIsAProblem() throws {
        let problems = try NodeMode.Site.damaged.parse().configuration.siteProblems
        #expect(problems.map(\.code) == ["enrollment_corrupt"])
    }
}

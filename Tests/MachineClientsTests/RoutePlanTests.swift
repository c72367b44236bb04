import NodeConfig
import OCI
import Testing

@testable import MachineClients

@Suite struct RoutePlanTests {
    private static let mirror = "[host.\"https://m.test\"]\n"

    private func client(_ kind: MachineClient, hosts: String = "", proxy: String? = nil) throws
        -> RoutePlan.Client
    {
        let route = RegistryRoute(to: .dockerHub, hosts: try TOMLNode(hosts, in: "hosts.toml")) {
            $0.port == 4898
        }
        return RoutePlan.Client(
            kind: kind, variables: proxy.map { ["https_proxy": $0] } ?? [:], registries: [route])
    }

    private func plan(_ clients: [RoutePlan.Client], _ node: NodeRouting = NodeRouting()) -> RoutePlan {
        RoutePlan(clients, node: node, hasPrivateModules: false) { [$0] }
    }

    @Test(arguments: [
        ("", [], true),
        ("[host.\"http://127.0.0.1:4898\"]", [], true),
        ("server = \"https://registry-1.docker.io\"", [], true),
        (mirror, ["docker.io: https://m.test/, then docker.io"], true),
        ("server = \"https://m.test/v2\"", ["docker.io: https://m.test/"], true),
        (
            "[host.\"m.test/v2/hub\"]\noverride_path = true",
            ["docker.io: https://m.test/v2/hub, then docker.io"], true
        ),
        (mirror + "skip_verify = true", [], false),
        (mirror + "client = \"c.pem\"", [], false),
        (mirror + "capabilities = [\"pull\"]", [], false),
        ("capabilities = [\"push\"]\n" + mirror, [], false),
        ("server = \"https://m.test\"\nheader = { a = \"b\" }", [], false),
        ("[host.\"https://ann:secret@m.test\"]", [], false),
    ])
    func followsOnlyMirrorsThatItCanUseAsTheClientDoes(hosts: String, lines: [String], usesNode: Bool) throws
    {
        let plan = plan([try client(.containerd, hosts: hosts)])
        #expect(plan.route.lines == lines)
        #expect(plan.bypassingClients.isEmpty == usesNode)
    }

    @Test func keepsHostedRegistriesOnTheNodeDespiteAMirror() throws {
        var node = NodeRouting(audience: .machineAtSite, hasParent: true)
        let clients = [try client(.containerd, hosts: Self.mirror)]
        #expect(plan(clients, node).bypassingClients == [.containerd])
        node.hostedNames = ["docker.io"]
        #expect(plan(clients, node).bypassingClients.isEmpty)
        #expect(plan(clients, node).route.lines.isEmpty)
    }

    @Test(arguments: [false, true]) func keepsOtherUsersOnANodeWithPrivateModules(hasPrivateModules: Bool) {
        let root = RoutePlan.Client(kind: .go, modules: ModuleRoute("https://go.corp.test"))
        let plan = RoutePlan([root], node: NodeRouting(), hasPrivateModules: hasPrivateModules) { [$0] }
        let otherUser = ModuleRoute(ModuleRoute.standardProxy)
        #expect((plan.decision.obstacle(on: otherUser) == nil) == hasPrivateModules)
        #expect((plan.route.moduleProxies == nil) == hasPrivateModules)
    }

    @Test(arguments: [
        (mirror, mirror, [MachineClient]()), (mirror, "", [.podman]), ("", mirror, [.podman]),
        (mirror, "server = \"https://m.test\"", [.podman]), ("server = \"https://m.test\"", mirror, []),
        (mirror + "skip_verify = true", "", [.docker]),
    ])
    func dockerDecidesBetweenClients(docker: String, podman: String, bypassing: [MachineClient]) throws {
        let clients = [try client(.docker, hosts: docker), try client(.podman, hosts: podman)]
        #expect(plan(clients).bypassingClients == bypassing)
    }

    @Test(arguments: [NodeAudience.network, .peers, .machineBehindParent, .machineAtSite])
    func aMirrorNeverBecomesTheSourceOfOthers(audience: NodeAudience) throws {
        let clients = [try client(.docker, hosts: Self.mirror), try client(.podman)]
        var node = NodeRouting(audience: audience)
        #expect(plan(clients, node).route == MachineRoute())
        #expect(plan(clients, node).bypassingClients == [.docker])

        node.sources.registries["docker.io"] = ["https://m.test/v2"]
        #expect(plan(clients, node).bypassingClients.isEmpty)
        #expect(plan(clients, node).route.registries.isEmpty == (audience != .machineAtSite))
    }

    @Test(arguments: [
        (NodeRouting(), "http://a.test:3128", true, [MachineClient]()),
        (NodeRouting(), "http://b.test:3128", true, [.podman]),
        (NodeRouting(), "socks5://a.test:1080", true, [.podman]),
        (NodeRouting(hasProxy: true), "http://b.test:3128", false, []),
        (NodeRouting(audience: .machineAtSite, hasParent: true), "http://ann:secret@a.test:3128", false, []),
        (NodeRouting(audience: .peers), "http://a.test:3128", false, [.docker, .podman]),
        (NodeRouting(audience: .peers, hasParent: true), "http://a.test:3128", false, []),
    ])
    func takesOneProxy(node: NodeRouting, podman: String, isTaken: Bool, bypassing: [MachineClient]) throws {
        let plan = plan(
            [
                try client(.docker, proxy: "http://ann:secret@a.test:3128"),
                try client(.podman, proxy: podman),
            ], node)
        #expect(plan.route.proxy?.origin == (isTaken ? "http://a.test:3128" : nil))
        #expect(plan.bypassingClients == bypassing)
        #expect(!"\(plan.decision) \(plan.route.lines)".contains("secret"))
    }

    @Test(arguments: [
        (MachineClient.go, false, MachineRoute.Fallback.nothing), (.go, true, .everything),
        (.docker, false, .modules),
    ])
    func goesAroundTheProxyOnlyWhereTheClientWould(
        kind: MachineClient, isTransient: Bool, fallback: MachineRoute.Fallback
    ) throws {
        var own = try client(kind, proxy: "a.test:3128")
        own.isProxyTransient = isTransient
        #expect(plan([own]).route.withoutProxy == fallback)
    }

    @Test(
        arguments: [
            ("https://proxy.golang.org,direct", nil, "https://proxy.golang.org", true),
            ("https://proxy.golang.org,direct", nil, "goproxy.cn", false),
            ("goproxy.cn,https://c.test,direct", "https://goproxy.cn", "https://proxy.golang.org", true),
            (
                "https://c.test/go/|goproxy.cn,off", "https://c.test/go|https://goproxy.cn",
                "https://c.test/go,goproxy.cn", true
            ),
            ("https://c.test", "https://c.test", "https://proxy.golang.org", false),
            ("https://c.test", "https://c.test", "https://d.test,https://c.test", false),
            ("https://ann:secret@c.test", nil, "https://ann:secret@c.test", false),
            ("direct", nil, "off", false),
        ] as [(String, String?, String, Bool)])
    func takesRootsModuleProxies(root: String, setting: String?, user: String, usesNode: Bool) {
        let plan = plan([RoutePlan.Client(kind: .go, modules: ModuleRoute(root))])
        #expect(plan.route.moduleProxies == setting)
        #expect((plan.decision.obstacle(on: ModuleRoute(user)) == nil) == usesNode)
    }

    @Test(arguments: [(nil, ["https://m.test"]), ("a.test:3128", [])] as [(String?, [String])])
    func reachesAMirrorAsItsClientDoes(proxy: String?, direct: [String]) throws {
        let clients = [
            try client(.docker, hosts: Self.mirror, proxy: proxy), try client(.go, proxy: "a.test:3128"),
        ]
        #expect(plan(clients).route.directMirrors == direct)
    }

    @Test func leavesAloneWhatNeedsALoginOrWouldRevealNames() throws {
        var podman = try client(.podman, hosts: Self.mirror)
        podman.registries[0].note(logins: ["m.test"])
        var modules = ModuleRoute("https://c.test")
        modules.hasLogin = true
        let plan = plan([podman, RoutePlan.Client(kind: .go, modules: modules)])
        #expect(plan.route == MachineRoute())
        #expect(plan.bypassingClients == [.podman, .go])

        var decision = RouteDecision(node: NodeRouting(audience: .peers))
        decision.node.sources.modules = ["https://c.test/"]
        modules.hasLogin = false
        #expect(decision.obstacle(on: modules) == nil)
        modules.hasUncheckedModules = true
        #expect(decision.obstacle(on: modules)?.contains("go.private") == true)
    }
}

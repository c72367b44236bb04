import Bandwidth
import GoModule
import NodeConfig
import NodeEnvironment
import Support
import Testing
import Upstream

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeRuntime

@Suite("A configuration")
struct NodeConfigurationTests {
    static let home = ["HOME": "/home/me"]

    @Test func defaultsToLoopbackAndUserDataDirectory() throws {
        let configuration = try NodeConfiguration.parse("", environment: Self.home).configuration
        #expect(configuration.node.listen.map(\.isLoopback) == [true])
        #expect(configuration.node.dataDirectory == "/home/me/.local/share/edgenode")
        #expect(configuration.sumdbs == [.public])
        #expect(configuration.tls == nil)
    }

    @Test func takesDataDirectoryFromSystemdOrXDG() throws {
        var environment = Self.home
        environment["XDG_DATA_HOME"] = "/data"
        #expect(DefaultDataDirectory.standard(environment) == "/data/edgenode")
        environment["XDG_DATA_HOME"] = "relative"
        #expect(DefaultDataDirectory.standard(environment) == "/home/me/.local/share/edgenode")
        environment["STATE_DIRECTORY"] = "/var/lib/edgenode:/var/lib/other"
        #expect(DefaultDataDirectory.standard(environment) == "/var/lib/edgenode")
    }

    @Test func acceptsPastedValuesWithWhitespaceAndQuotes() throws {
        let text = "\u{feff}[store]\ncapacity = \" 5\u{a0}GiB \"\n[go]\nprivate = [\"a.example\\r\"]\n"
        var environment = Self.home
        environment["EDGENODE_STORE_CAPACITY"] = "\"6 GiB\"\r"
        for (environment, capacity) in [(Self.home, Int64(5)), (environment, 6)] {
            let configuration = try NodeConfiguration.parse(text, environment: environment).configuration
            #expect(configuration.store.capacity == capacity << 30)
            #expect(configuration.go.private == (try ModulePatterns(["a.example"])))
        }
    }

    @Test func parsesAllConfiguredValues() throws {
        let text = """
            [node]
            data_dir = "/srv/edge"
            listen = ["0.0.0.0:80", "[::1]:0"]
            [tls]
            certificate_file = "/tls/chain.pem"
            private_key_file = "/tls/key.pem"
            [store]
            capacity = "50 GiB"
            max_unused = { "go/example.com/b/*" = "90d", "go/example.com/a/*" = "1d" }
            [go]
            upstreams = "https://Corp.example/go/ | https://proxy.golang.org,http://127.0.0.1:8080"
            private = ["*.corp.example", "example.com/team"]
            [[go.upstream]]
            url = "https://corp.example/"
            user = "edge"
            password_file = "/secrets/password"
            [[go.upstream]]
            url = "http://127.0.0.1:8080/"
            token_file = "/secrets/token"
            [[sumdb]]
            name = "sum.golang.org"
            url = "https://proxy.golang.org/sumdb/sum.golang.org/"
            [[sumdb]]
            name = "sum.corp.example/go"
            key = "sum.corp.example/go+7c520d65+AYccl2spVISqVZac5S4vpTQb1Hi5yGy5mw3dYlGzQfb5"
            patterns = ["*.corp.example"]
            [log]
            format = "json"
            level = "warning"
            """
        let configuration = try NodeConfiguration.parse(text, environment: Self.home).configuration
        #expect(configuration.node.dataDirectory == "/srv/edge")
        #expect(configuration.node.listen.map(\.description) == ["0.0.0.0:80", "[::1]:0"])
        #expect(configuration.node.listen.map(\.isLoopback) == [false, true])
        #expect(configuration.tls?.keyFile == "/tls/key.pem")
        #expect(configuration.store.capacity == 50 << 30)
        #expect(configuration.store.maxUnused.map(\.pattern) == ["go/example.com/a/*", "go/example.com/b/*"])
        #expect(configuration.store.maxUnused.map(\.age) == [.seconds(86_400), .seconds(90 * 86_400)])
        // Besides, what upstreams have nothing of.
        #expect(configuration.storeConfiguration.maxUnused.map(\.pattern).last == "missing/*")
        #expect(
            configuration.go.upstreams.upstreams.map(\.name)
                == ["corp.example/go", "proxy.golang.org", "127.0.0.1:8080"])
        #expect(configuration.go.upstreams.entries.map(\.fallsBackOnAnyError) == [true, false, false])
        #expect(configuration.go.hosts.map(\.origin.port) == [443, 8080])
        #expect(configuration.go.hosts.map(\.user) == ["edge", nil])
        #expect(configuration.go.hosts.map(\.tokenFile) == [nil, "/secrets/token"])
        #expect(configuration.sumdbs[0].key == SumDBSettings.public.key)
        #expect(configuration.sumdbs[0].url.description == "https://proxy.golang.org/sumdb/sum.golang.org/")
        #expect(configuration.sumdbs[1].url.description == "https://sum.corp.example/go")
        #expect(configuration.log.format == .json)
        #expect(configuration.log.level == .warning)
    }

    @Test func appliesScheduledRateToUpstreams() throws {
        let days = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"]
        let another = days[(WeekTime.now.day + 3) % 7]
        let text = "[line]\nrate = \"64 kbit/s\"\nhours = [\"\(another) -> 0\"]"
        let configuration = try NodeConfiguration.parse(text, environment: Self.home).configuration
        let client = configuration.upstreamConfiguration(
            try NodeSecrets.read(for: configuration), version: Version.text)
        #expect(client.rate() == 8000)
    }

    @Test func recognizesChineseMirrorOfChecksumDatabase() throws {
        let text = "[[sumdb]]\nname = \"sum.golang.google.cn\""
        let database = try #require(
            try NodeConfiguration.parse(text, environment: Self.home).configuration.sumdbs.first)
        #expect(database.name == "sum.golang.org" && database.key == SumDBSettings.public.key)
        #expect(database.url.description == "https://sum.golang.google.cn/")
    }

    @Test func warnsWhenPublicModulesHaveNoChecksumDatabase() throws {
        let own =
            "[[sumdb]]\nname = \"sum.corp\"\npatterns = [\"corp.example\"]\n"
            + "key = \"sum.corp+03813023+AYccl2spVISqVZac5S4vpTQb1Hi5yGy5mw3dYlGzQfb5\"\n"
        let warnings = try NodeConfiguration.parse(own, environment: Self.home).warnings
        #expect(
            warnings.first?.description.contains("add a [[sumdb]] for sum.golang.org") == true, "\(warnings)")
        let both = own + "[[sumdb]]\nname = \"sum.golang.org\""
        #expect(try NodeConfiguration.parse(both, environment: Self.home).warnings.isEmpty)
    }

    @Test(arguments: [
        ("", ["https://a.example/go/sumdb/sum.golang.org", "https://b.example/sumdb/sum.golang.org"]),
        ("[[sumdb]]\nname = \"sum.golang.org\"\nurl = \"https://mirror.example\"", []),
    ])
    func relaysChecksumDatabaseThroughProxiesUnlessURLIsSet(database: String, relays: [String]) throws {
        let text = "[go]\nupstreams = \"https://a.example/go,https://b.example\"\n" + database
        let configuration = try NodeConfiguration.parse(text, environment: Self.home).configuration
        let databases = try configuration.sumDatabases(UpstreamCredentials())
        #expect(databases.map { $0.relays.map(\.base.description) } == [relays])
    }

    @Test func acceptsEmptyUpstreamAndDatabaseLists() throws {
        let text = "sumdb = []\n[go]\nupstreams = \"off\"\n[audit]\nfile = \"\""
        let configuration = try NodeConfiguration.parse(text, environment: Self.home).configuration
        #expect(configuration.go.upstreams.entries.isEmpty)
        #expect(configuration.sumdbs.isEmpty)
        #expect(configuration.audit.file == nil)
    }

    @Test(arguments: [
        ("EDGENODE_NODE_LISTEN", "0.0.0.0:80, [::]:80"), ("EDGENODE_STORE_CAPACITY", "1 GiB"),
        ("EDGENODE_STORE_HIGH_WATER", "0.99"), ("EDGENODE_LIMITS_CONNECTIONS", "5"),
        ("EDGENODE_METRICS_ENABLED", "false"), ("EDGENODE_LOG_LEVEL", "debug"),
        ("EDGENODE_GO_FRESH_FOR", "5m"), ("EDGENODE_GO_UPSTREAMS", "http://a,http://b"),
        ("EDGENODE_GO_PRIVATE", "a.example,b.example"), ("EDGENODE_NODE_DATA_DIR", "/srv"),
    ])
    func environmentOverridesConfigurationFile(name: String, value: String) throws {
        var environment = Self.home
        let text = "[node]\nlisten = [\"127.0.0.1:1\"]\n[go]\nprivate = [\"c\"]\nupstreams = \"off\"\n"
        let before = try NodeConfiguration.parse(text, environment: environment)
        environment[name] = value
        let after = try NodeConfiguration.parse(text, environment: environment)
        #expect(before.configuration != after.configuration)
        #expect(before.variables.contains(name))
        switch name {
        case "EDGENODE_NODE_LISTEN":
            #expect(after.configuration.node.listen.map(\.description) == ["0.0.0.0:80", "[::]:80"])
        case "EDGENODE_GO_PRIVATE":
            #expect(after.configuration.go.private.patterns.map(\.text) == ["a.example", "b.example"])
        case "EDGENODE_METRICS_ENABLED": #expect(!after.configuration.metrics.enabled)
        case "EDGENODE_STORE_HIGH_WATER": #expect(after.configuration.store.highWater == 0.99)
        case "EDGENODE_GO_UPSTREAMS": #expect(after.configuration.go.upstreams.entries.count == 2)
        default: break
        }
    }

    @Test(arguments: [
        ("EDGENODE_STORE_CAPACTIY", "EDGENODE_STORE_CAPACITY"), ("EDGENODE_XYZZY", "<SECTION>_<KEY>"),
        ("EDGENODE_SUMDB_KEY", "unset"),
    ])
    func rejectsUnknownEdgenodeVariables(name: String, remedy: String) throws {
        var environment = Self.home
        environment[name] = "1"
        let error = try #require(throws: ConfigurationError.self) {
            try NodeConfiguration.parse("", environment: environment)
        }
        #expect(error.issues.count == 1)
        #expect(error.description.contains(name))
        #expect(error.description.contains(remedy), "\(error)")
    }

    @Test func ignoresConfigPathAndUnrelatedVariables() throws {
        let environment = [
            "HOME": "/h", "EDGENODE_CONFIG": "/etc/x.toml", "EDGE_NODE": "1", "GOPROXY": "off",
        ]
        #expect(throws: Never.self) { try NodeConfiguration.parse("", environment: environment) }
    }

    @Test func ignoresKubernetesServiceVariables() throws {
        var environment = Self.home
        for service in ["EDGENODE", "EDGENODE_GOSSIP"] {
            environment["\(service)_SERVICE_HOST"] = "10.43.0.7"
            environment["\(service)_SERVICE_PORT"] = "4890"
            environment["\(service)_SERVICE_PORT_HTTP"] = "4890"
            environment["\(service)_PORT"] = "tcp://10.43.0.7:4890"
            environment["\(service)_PORT_4890_TCP"] = "tcp://10.43.0.7:4890"
            environment["\(service)_PORT_4890_TCP_PROTO"] = "tcp"
            environment["\(service)_PORT_4890_TCP_PORT"] = "4890"
            environment["\(service)_PORT_4890_TCP_ADDR"] = "10.43.0.7"
        }
        let configuration = try NodeConfiguration.parse("", environment: environment).configuration
        #expect(try configuration == NodeConfiguration.parse("", environment: Self.home).configuration)
    }
}

import Foundation
import GoModule
import NodeConfig
import NodeEnvironment
import OCI
import Selectors
import Support
import Testing
import Upstream

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport

/// Every file that people write, in the forms in which it may be saved.
@Suite("Text encodings of input files")
struct SavedFilesTests {
    private static let hash =
        "$argon2id$v=19$m=16384,t=3,p=1$\(String(repeating: "A", count: 22))$\(String(repeating: "B", count: 43))"

    private func load(_ bytes: [UInt8]) throws -> NodeConfiguration {
        let folder = try TemporaryDirectory()
        let file = try folder.write(bytes, to: "c.toml")
        return try ConfigurationFile.load(file, environment: ["HOME": "/h"]).parsed.configuration
    }

    @Test(arguments: SavedForm.exact)
    func readsConfigurationInEveryTextEncoding(form: SavedForm) throws {
        let text = "[store]\n# Größe\ncapacity = \"5 GiB\"\n\n[go]\nprivate = [\n  \"a.example\",\n]\n"
        let configuration = try load(form.bytes(text))
        #expect(configuration.store.capacity == 5 << 30)
        #expect(configuration.go.private == (try ModulePatterns(["a.example"])))

        let wrong = form.bytes("[store]\ncapacity = \"5 gigs\"\n")
        let error = try #require(throws: ConfigurationError.self) { try load(wrong) }
        let isLater = form.testDescription.contains("blank lines")
        #expect(error.issues.map(\.source) == [.line(isLater ? 4 : 2)])
    }

    @Test(arguments: SavedForm.exact)
    func readsSecretsInEveryTextEncoding(form: SavedForm) throws {
        let folder = try TemporaryDirectory()
        let password = try folder.write(form.bytes("my  päss wörd\n"), to: "password")
        let token = try folder.write(form.bytes("tok\n"), to: "token")
        let secrets = try read(
            """
            [upstream]
            proxy = "http://proxy:3128"
            proxy_user = "me"
            proxy_password_file = "\(password)"
            [go]
            upstreams = "https://a.example,https://b.example"
            [[go.upstream]]
            url = "https://a.example"
            user = "me"
            password_file = "\(password)"
            [[go.upstream]]
            url = "https://b.example"
            token_file = "\(token)"
            [[registry.upstream]]
            name = "c.example"
            user = "me"
            password_file = "\(password)"
            [[policy]]
            webhook = "https://s.example"
            on_failure = "deny"
            token_file = "\(token)"
            """)
        let login = UpstreamCredential.basic(user: "me", password: "my  päss wörd")
        #expect(secrets.proxies.first?.credential == login)
        #expect(
            secrets.credentials.credential(for: UpstreamOrigin(scheme: .https, host: "a.example")) == login)
        #expect(
            secrets.credentials.credential(for: UpstreamOrigin(scheme: .https, host: "b.example"))
                == .bearer(token: "tok"))
        #expect(secrets.registries[try RegistryHost("c.example")] == .fixed(login))
        guard case .ask(let webhook) = secrets.policy.first?.action else {
            Issue.record("the rule asks")
            return
        }
        #expect(webhook.token == "tok")
    }

    @Test(arguments: SavedForm.all)
    func readsLoginFilesInEveryTextEncoding(form: SavedForm) throws {
        let folder = try TemporaryDirectory()
        let netrc = try folder.write(
            form.bytes(
                "# mine\nmachine a.example\nlogin me\npassword p\nmachine b.example login me password q\n"),
            to: "netrc")
        let credentials = try folder.write(
            form.bytes("# people\nalice operator \(Self.hash)\nci viewer sha256:\(Digest(of: [1]).hex)\n"),
            to: "credentials")
        let docker = try folder.write(
            form.bytes("{\n  \"auths\": {\n    \"quay.io\": { \"auth\": \"bWU6cA==\" }\n  }\n}\n"),
            to: "config.json")
        let settings = """
            [upstream]
            netrc_file = "\(netrc)"
            [access]
            credentials_file = "\(credentials)"

            """
        let secrets = try read(settings)
        for (host, password) in [("a.example", "p"), ("b.example", "q")] {
            #expect(
                secrets.credentials.credential(for: UpstreamOrigin(scheme: .https, host: host))
                    == .basic(user: "me", password: password))
        }
        #expect(secrets.access.users.map(\.password.text) == [Self.hash])
        #expect(secrets.access.tokens.map(\.digest) == [Digest(of: [1])])

        // No-break spaces are none of JSON's blanks.
        guard form.testDescription != "from a web page" else { return }
        let registries = try read("[registry]\ndocker_config = \"\(docker)\"\n").registries
        #expect(registries[try RegistryHost("quay.io")] == .fixed(.basic(user: "me", password: "p")))
    }

    private func read(_ text: String) throws -> NodeSecrets {
        try NodeSecrets.read(
            for: try NodeConfiguration.parse(text, environment: ["HOME": "/h"]).configuration)
    }

    @Test(arguments: SavedForm.all)
    func readsSelectorFilesInEveryTextEncoding(form: SavedForm) throws {
        let folder = try TemporaryDirectory()
        let sum = "rsc.io/a v1.0.0 \(WarmListTests.hash)\nrsc.io/b v1.0.0/go.mod \(WarmListTests.hash)\n"
        for name in ["go.sum", "GO.SUM", "sums.txt"] {
            guard case .sums(let sums) = try SelectorFile(try folder.write(form.bytes(sum), to: name)) else {
                Issue.record("\(name) holds sums")
                continue
            }
            #expect(sums.lines.count == 2)
        }
        let module =
            "// mine\nmodule m.test/a\n\ngo 1.20\n\nrequire (\n\trsc.io/a v1.0.0\n\trsc.io/b v1.0.0 // indirect\n)\n"
        for name in ["go.mod", "copy of go.mod.txt"] {
            guard case .module(let file) = try SelectorFile(try folder.write(form.bytes(module), to: name))
            else {
                Issue.record("\(name) is of a module")
                continue
            }
            #expect(file.module == "m.test/a" && file.goVersion == "1.20")
            #expect(file.requirements.map(\.isIndirect) == [false, true])
        }
        let work = try folder.write(form.bytes("go 1.20\n\nuse (\n\t.\n)\n"), to: "go.work")
        guard case .workspace(_, let modules) = try SelectorFile(work) else {
            Issue.record("it is a workspace")
            return
        }
        #expect(modules.map(\.module) == ["m.test/a"])

        let list =
            "# images\nnginx:1.27   # the front\n\n\"rsc.io/quote\"\n golang.org/x/net@v0.34.0\n"
            + "redis:7,,\n\"nats\";\nrsc.io/sampler v1.3.0\n"
            + "rsc.io/a v1.0.0 => ../a\nrsc.io/b v1.0.0 => rsc.io/c v1.1.0\nquay.io/a:1 b:2 quay.io/c\n"
        guard case .list(let lines) = try SelectorFile(try folder.write(form.bytes(list), to: "list")) else {
            Issue.record("it is a list")
            return
        }
        #expect(
            lines.map(\.name) == [
                "nginx:1.27", "rsc.io/quote", "golang.org/x/net@v0.34.0", "redis:7", "nats",
                "rsc.io/sampler@v1.3.0", "rsc.io/c@v1.1.0", "quay.io/a:1", "b:2",
                "quay.io/c",
            ])
        let first = form.testDescription.contains("blank lines") ? 4 : 2
        #expect(lines.first?.location == "\(folder.path)/list:\(first)")
    }

    @Test func doesNotMistakeContentNamesForFiles() throws {
        for name in [
            "nginx", "nginx:1.27", "golang.org/x/net", "gopkg.in/yaml.v3@v3.0.1", "rsc.io/a.mod@v1.0.0",
        ] {
            let file = try SelectorFile(name)
            #expect(file == nil, "\(name)")
        }
        let failure = try #require(throws: CommandFailure.self) { try SelectorFile("/none/go.sum") }
        #expect(failure.status == .noInput && failure.message.hasPrefix("/none/go.sum: cannot be read"))
    }
}

extension SelectorFile {
    /// Reads a source that must cause no warning.
    fileprivate init?(_ argument: String) throws(CommandFailure) {
        var reader = WorkloadReader(isForCommand: false)
        try self.init(argument, reader: &reader)
        #expect(reader.warnings.isEmpty)
    }
}

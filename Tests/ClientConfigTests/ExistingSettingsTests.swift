import ClientConfig
import Foundation
import NodeConfig
import Testing

@testable import NodeTestSupport

@Suite("Client scripts on a machine with settings of its own")
struct ExistingSettingsTests {
    /// A root folder with files, after the script has run in it.
    private struct Machine {
        let folder: TemporaryDirectory
        let result: TestProcess.Result

        func has(_ path: String) -> Bool { FileManager.default.fileExists(atPath: folder.path + "/" + path) }

        /// A TOML or YAML file as a real parser reads it, in JSON with single quotes.
        func parsed(_ path: String) async throws -> String {
            let load =
                path.hasSuffix(".yaml") ? "import yaml; load = yaml.safe_load" : "from tomllib import load"
            let result = try await TestProcess.run(
                "/usr/bin/env",
                [
                    "python3", "-c",
                    "import json, sys; \(load); print(json.dumps(load(open(sys.argv[1], 'rb'))), end='')",
                    folder.path + "/" + path,
                ], environment: ProcessInfo.processInfo.environment)
            try #require(result.status == 0, "\(result.errors)")
            return result.output.replacing("\"", with: "'")
        }
    }

    /// Runs the script for `docker.io` and `images.corp.test:5000` twice; the second run must change nothing.
    private func install(_ client: ContainerClient, on files: [String: String]) async throws -> Machine {
        let folder = try TemporaryDirectory()
        for (path, text) in files { _ = try folder.write(text, to: path) }
        let site = "[[registry.upstream]]\nname = \"images.corp.test:5000\"\n"
        let settings = try MirrorSettings(
            try NodeConfiguration.parse(site, environment: ["HOME": "/h"]).configuration.clientFacts,
            nodes: ["http://edge:4890"], registries: ["docker.io", "images.corp.test:5000"])
        let script = try ClientScript(client, settings).text
        let result = try await TestProcess.run("/bin/sh", ["-s", folder.path], input: script)
        let again = try await TestProcess.run("/bin/sh", ["-s", folder.path], input: script)
        #expect(again.status == result.status, "\(again.errors)")
        #expect(!again.output.contains("wrote") && !again.output.contains("added"), "\(again.output)")
        return Machine(folder: folder, result: result)
    }

    private static let certs = "etc/containerd/certs.d/"
    private static let corp = "images.corp.test:5000"
    private static let capabilities = "'capabilities': ['pull', 'resolve', 'push']"

    // MARK: containerd

    @Test(
        arguments: [
            (certs + corp, certs + corp, ""),
            (certs + "images.corp.test_5000_", certs + "images.corp.test_5000_", ""),
            (certs + "_default", certs + corp, "../_default/"),
            ("etc/docker/certs.d/" + corp, certs + corp, "/etc/docker/certs.d/\(corp)/"),
        ] as [(String, String, String)])
    func preservesContainerdCertificateFiles(source: String, target: String, prefix: String) async throws {
        let names = ["ca.crt", "root ca.crt", "client.cert", "client.key", "both.cert"]
        let machine = try await install(
            .containerd, on: Dictionary(uniqueKeysWithValues: names.map { ("\(source)/\($0)", "pem") }))
        #expect(machine.result.status == 0, "\(machine.result.errors)")
        let expected =
            "{'server': 'https://\(Self.corp)', \(Self.capabilities), 'ca': ['@ca.crt', '@root ca.crt'], "
            + "'client': [['@both.cert', '@both.cert'], ['@client.cert', '@client.key']], 'host': {'http://edge:4890/"
        let parsed = try await machine.parsed(target + "/hosts.toml")
        #expect(parsed.hasPrefix(expected.replacing("@", with: prefix)), "\(parsed)")
    }

    @Test func writesNothingWhenDefaultHostsListsNode() async throws {
        let machine = try await install(
            .containerd, on: [Self.certs + "_default/hosts.toml": "[host.\"http://edge:4890\"]\n"])
        #expect(machine.result.status == 0 && !machine.has(Self.certs + "docker.io"))
    }

    // MARK: docker

    @Test func preservesDockerInsecureRegistriesMirrorsAndCertificates() async throws {
        let machine = try await install(
            .docker,
            on: [
                "etc/docker/daemon.json": """
                {"registry-mirrors": ["http://edge:4890", "https:\\/\\/hub.corp.test/", "https://hub.corp.test"],
                 "insecure-registries": ["127.0.0.0/8", "hub.corp.test", "https://\(Self.corp)"]}
                """,
                "etc/docker/certs.d/\(Self.corp)/ca.crt": "pem",
                "etc/default/docker": "#DOCKER_OPTS=--insecure-registry=a\n",
            ])
        #expect(machine.result.status == 0, "\(machine.result.errors)")
        let hub = try await machine.parsed("etc/docker/certs.d/docker.io/hosts.toml")
        #expect(
            hub.hasPrefix(
                "{'server': 'https://registry-1.docker.io', \(Self.capabilities), 'host': {'http://edge:4890/"
            ), "\(hub)")
        #expect(
            hub.hasSuffix(
                "'2s'}, 'https://hub.corp.test': {'capabilities': ['pull', 'resolve'], 'skip_verify': true}}}"
            ),
            "\(hub)")
        let corp = try await machine.parsed("etc/docker/certs.d/\(Self.corp)/hosts.toml")
        #expect(
            corp.hasPrefix(
                "{'server': 'http://\(Self.corp)', 'skip_verify': true, \(Self.capabilities), 'ca': ['ca.crt'], "
            ),
            "\(corp)")
        #expect(corp.contains("'https://\(Self.corp)': {"))
    }

    // MARK: podman

    private static let main = "etc/containers/registries.conf"
    private static let dropIn = main + ".d/edgenode.conf"

    @Test(
        arguments: [
            (main, "[[registry]]\nlocation = \"\(corp)\"\nblocked = true\n", "blocked"),
            (main, "[[ registry ]] # ours\r\n\"Prefix\" = '*.corp.test'\r\nblocked=true # [\r\n", "blocked"),
            (main, "[registries.block]\nregistries = [\n  'a.test', # one\n  \"\(corp)\",\n]\n", "blocked"),
            (
                main + ".d/00.conf", "[[registry]]\nlocation = \"images.corp.test\"\nblocked = true\n",
                "blocked"
            ),
            (main + ".d/zz.conf", "[[registry]]\nprefix = \"*.test\"\nblocked = true\n", "blocked"),
            (main, "[[registry]]\nprefix = \"\(corp)\"\nlocation = \"other.test/a\"\n", "redirects"),
            (main + ".d/zz.conf", "[[registry]]\nlocation = \"\(corp)\"\n", "takes precedence and has"),
            (
                "home/a/.config/containers/registries.conf.d/a.conf",
                "[[registry]]\nprefix = \"*.corp.test\"\ninsecure = true\n", "would disable"
            ),
        ] as [(String, String, String)])
    func skipsRegistryThatPodmanBlocksRedirectsOrOverrides(path: String, text: String, says: String)
        async throws
    {
        let machine = try await install(.podman, on: [path: text])
        #expect(
            machine.result.status == 0 && machine.result.errors.contains(says), "\(machine.result.errors)")
        let written = try machine.folder.read(Self.dropIn)
        #expect(written.contains("edge:4890/docker.io") && !written.contains("corp.test"))
    }

    @Test func copiesOverriddenPodmanTableWithNodeAsFirstMirror() async throws {
        let machine = try await install(
            .podman,
            on: [
                Self.main: """
                unqualified-search-registries = ["docker.io"]
                [[registry]]
                location = "docker.io"
                blocked = true
                [[registry]]
                prefix = "*.corp.test"
                insecure = true
                """,
                Self.main + ".d/10.conf": """
                [aliases]
                "a" = "docker.io/library/a"
                [[registry]]
                location = "docker.io"
                mirror-by-digest-only = true
                [[registry.mirror]]
                location = "former:4890"
                [[registry.mirror]]
                location = "hub.corp.test"
                insecure = true
                """,
            ])
        #expect(machine.result.status == 0, "\(machine.result.errors)")
        #expect(
            try await machine.parsed(Self.dropIn) == """
                {'registry': [{'prefix': 'docker.io', 'location': 'docker.io', 'mirror-by-digest-only': true, 'mirror': [\
                {'location': 'edge:4890/docker.io', 'insecure': true}, {'location': 'former:4890'}, \
                {'location': 'hub.corp.test', 'insecure': true}]}, \
                {'prefix': '\(Self.corp)', 'location': '\(Self.corp)', 'insecure': true, 'mirror': [\
                {'location': 'edge:4890/images.corp.test_5000', 'insecure': true}]}]}
                """)
    }

    // MARK: K3s

    private static let yaml = "etc/rancher/k3s/registries.yaml"

    @Test(
        arguments: [
            (
                "\n    endpoint:\n      - http://a.test:4890 # first\n      - 'https://b.test'",
                ["http://a.test:4890", "https://b.test"]
            ),
            ("", []),
        ] as [(String, [String])])
    func newK3sEntriesInheritWildcardEndpoints(wildcard: String, endpoints: [String]) async throws {
        let machine = try await install(.k3s, on: [Self.yaml: "mirrors:\n  \"*\":\(wildcard)\n"])
        #expect(machine.result.status == 0, "\(machine.result.errors)")
        let list = (["http://edge:4890"] + endpoints).map { "'\($0)'" }.joined(separator: ", ")
        let parsed = try await machine.parsed(Self.yaml)
        for registry in ["docker.io", Self.corp, "*"] {
            #expect(
                parsed.contains(registry == "*" ? "'*': " : "'\(registry)': {'endpoint': [\(list)]}"),
                "\(parsed)")
        }
    }

    // MARK: what cannot be kept

    private static let conflicts: [(ContainerClient, String, String, String)] = [
        (.containerd, certs + "_default/hosts.toml", "[host.\"http://edge:48900\"]\n", "would disable"),
        (.containerd, "etc/docker/certs.d/\(corp)/hosts.toml", "skip_verify = true\n", "would disable"),
        (.containerd, certs + corp + "/a\".crt", "pem", "Rename"),
        (.docker, "etc/docker/daemon.json", "{\"insecure-registries\": [\"10.0.0.0/8\"]}", "10.0.0.0/8"),
        (
            .docker, "etc/systemd/system/docker.service.d/a.conf",
            "ExecStart=dockerd --insecure-registry a\n", "flags"
        ),
        (.podman, main, "registry = [{location = \"docker.io\", blocked = true}]\n", "registries.conf:1"),
        (.buildkit, "etc/buildkit/buildkitd.toml", "[registry.\"a\"]\n  insecure = true\n", "by hand"),
        (.k3s, yaml, "mirrors:\n  '*':\n    endpoint: [a]\n", "block style"),
        (
            .k3s, yaml, "mirrors:\n  '*':\n    endpoint:\n      - a:4890\n    rewrite:\n      a: b\n",
            "rewrite"
        ),
        (
            .k3s, yaml, "mirrors:\n  docker.io:\n    endpoint:\n      - a:4890\n    rewrite:\n      a: b\n",
            "rewrite"
        ),
        (.k3s, yaml, "configs:\n  \"*\":\n    tls:\n      insecure_skip_verify: true\n", "configs"),
        (.k3s, yaml, "{\"mirrors\": {}}\n", "by hand"),
        (.k3s, "var/lib/rancher/k3s/agent/" + certs + corp + "/ca.crt", "pem", "delete"),
    ]

    @Test(arguments: conflicts)
    func failsWithReasonWhenSettingCannotBePreserved(
        client: ContainerClient, path: String, text: String, says: String
    ) async throws {
        let machine = try await install(client, on: [path: text])
        #expect(
            machine.result.status == 73 && machine.result.errors.contains(says), "\(machine.result.errors)")
        if !path.hasSuffix("daemon.json") { #expect(try machine.folder.read(path) == text) }
        let files =
            [Self.certs, "etc/docker/certs.d/"].map { "\($0)\(Self.corp)/hosts.toml" } + [
                Self.dropIn, Self.yaml,
            ]
        #expect(files.filter { $0 != path && machine.has($0) } == [])
    }

    // MARK: go

    @Test(arguments: [
        ("", "|none|corp.test"),
        ("GOPRIVATE=corp.test/a\nGONOPROXY=none\n", "|none|corp.test"),
        ("GOPRIVATE=corp.test,own.test/*\n", "own.test/*|own.test/*|corp.test,own.test/*"),
        ("GONOPROXY=corp.testing\nGONOSUMDB=b.test\nGOSUMDB=off\n", "|corp.testing|corp.test,b.test"),
    ])
    func preservesSettingsOfUnservedPrivateModules(saved: String, expected: String) async throws {
        let site = try NodeConfiguration.parse("[go]\nprivate = [\"corp.test\"]", environment: ["HOME": "/h"])
        let settings = ClientSettings(site.configuration.clientFacts, nodes: ["http://edge:4890"])
        let folder = try TemporaryDirectory()
        let environment = ["HOME": folder.path, "PATH": ProcessInfo.processInfo.environment["PATH"] ?? ""]
        let shows = [
            ClientSettings.Form.shell: "printf '%s\\n' \"$GOPRIVATE\" \"$GONOPROXY\" \"$GONOSUMDB\"",
            .goEnv: "go env GOPRIVATE GONOPROXY GONOSUMDB",
        ]
        for (form, show) in shows {
            _ = try folder.write(saved, to: ".config/go/env")
            let script = ClientScript(settings, form: form).text + show
            let result = try await TestProcess.run("/bin/sh", ["-euc", script], environment: environment)
            #expect(result.output.replacing("\n", with: "|") == expected + "|", "\(form): \(result.errors)")
            #expect(result.errors.contains("replaces your existing GOSUMDB") == saved.contains("GOSUMDB=off"))
        }
        _ = try folder.write(saved, to: ".config/go/env")
        var local = settings
        local.keep(environment)
        #expect(local.variables[1...3].map(\.value).joined(separator: "|") == expected)
        #expect(local.notes.contains("this replaces your existing GOSUMDB") == saved.contains("GOSUMDB=off"))
    }
}

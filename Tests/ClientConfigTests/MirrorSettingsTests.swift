import NodeConfig
import Support
import Testing

@testable import ClientConfig

@Suite("The files of container clients")
struct MirrorSettingsTests {
    static let corp = """
        [[registry.upstream]]
        name = "corp.lan:5000"
        url = "http://corp.lan:5000"
        aliases = ["images.corp"]
        """

    private func settings(
        _ text: String = corp, base: String..., registries: [String] = ["docker.io", "corp.lan:5000"],
        ca: String? = nil
    ) throws -> MirrorSettings {
        try MirrorSettings(
            try NodeConfiguration.parse(text, environment: ["HOME": "/h"]).configuration.clientFacts,
            nodes: base,
            registries: registries, caFile: ca)
    }

    private func files(_ client: ContainerClient, base: String, ca: String? = nil) throws -> [ClientFile] {
        try settings(base: base, ca: ca).files(for: client)
    }

    @Test func generatesDockerMirrorAndHostsFiles() throws {
        let files = try files(.docker, base: "http://edge:4890/")
        #expect(
            files[0]
                == ClientFile(
                    path: "/etc/docker/daemon.json",
                    text: """
                        {
                          "registry-mirrors": ["http://edge:4890"],
                          "insecure-registries": ["edge:4890"]
                        }

                        """))
        #expect(
            files.dropFirst().map(\.path) == [
                "/etc/docker/certs.d/docker.io/hosts.toml", "/etc/docker/certs.d/corp.lan:5000/hosts.toml",
            ])
        #expect(files[1].text.contains("[host.\"http://edge:4890/v2/docker.io\"]"))
        let simple = "{\n  \"registry-mirrors\": [\"https://edge\"]\n}\n"
        #expect(try self.files(.docker, base: "https://edge:443")[0].text == simple)
        #expect(try self.files(.docker, base: "http://127.0.0.1:1")[0].text.contains("insecure") == false)
    }

    @Test func generatesContainerdHostsFilePerRegistry() throws {
        #expect(
            try files(.containerd, base: "http://edge:4890") == [
                ClientFile(
                    path: "/etc/containerd/certs.d/docker.io/hosts.toml",
                    text: """
                        # /etc/containerd/certs.d/docker.io/hosts.toml
                        server = "https://registry-1.docker.io"
                        capabilities = ["pull", "resolve", "push"]

                        [host."http://edge:4890/v2/docker.io"]
                          capabilities = ["pull", "resolve"]
                          override_path = true
                          dial_timeout = "2s"

                        """),
                ClientFile(
                    path: "/etc/containerd/certs.d/corp.lan:5000/hosts.toml",
                    text: """
                        # /etc/containerd/certs.d/corp.lan:5000/hosts.toml
                        server = "http://corp.lan:5000"
                        capabilities = ["pull", "resolve", "push"]

                        [host."http://edge:4890/v2/corp.lan:5000"]
                          capabilities = ["pull", "resolve"]
                          override_path = true
                          dial_timeout = "2s"

                        """),
            ])
        let secure = try files(.containerd, base: "https://edge", ca: "/etc/ssl/edge \"1\".pem")
        #expect(secure[0].text.hasSuffix("\n  ca = \"/etc/ssl/edge \\\"1\\\".pem\"\n"))
    }

    @Test(arguments: [ContainerClient.podman, .criO])
    func putsRegistryInMirrorPathForPodmanAndCRIO(client: ContainerClient) throws {
        #expect(
            try files(client, base: "http://edge:4890") == [
                ClientFile(
                    path: "/etc/containers/registries.conf.d/edgenode.conf",
                    text: """
                        # /etc/containers/registries.conf.d/edgenode.conf

                        [[registry]]
                        prefix = "docker.io"
                        location = "docker.io"

                        [[registry.mirror]]
                        location = "edge:4890/docker.io"
                        insecure = true

                        [[registry]]
                        prefix = "corp.lan:5000"
                        location = "corp.lan:5000"
                        insecure = true

                        [[registry.mirror]]
                        location = "edge:4890/corp.lan_5000"
                        insecure = true

                        """)
            ])
        let secure = try files(client, base: "https://edge:8443")[0].text
        #expect(secure.contains("location = \"edge:8443/docker.io\"\n\n[[registry]]"))
    }

    @Test func generatesBuildKitMirrorTable() throws {
        #expect(
            try files(.buildkit, base: "http://edge:4890") == [
                ClientFile(
                    path: "/etc/buildkit/buildkitd.toml",
                    text: """
                        # /etc/buildkit/buildkitd.toml

                        [registry."docker.io"]
                          mirrors = ["edge:4890"]

                        [registry."corp.lan:5000"]
                          mirrors = ["edge:4890"]
                          http = true

                        [registry."edge:4890"]
                          http = true

                        """)
            ])
        let secure = try files(.buildkit, base: "https://edge", ca: "/ca.pem")[0].text
        #expect(secure.hasSuffix("[registry.\"edge\"]\n  ca = [\"/ca.pem\"]\n"))
        #expect(try !files(.buildkit, base: "https://edge")[0].text.contains("[registry.\"edge\"]"))
    }

    @Test func generatesK3sRegistriesYAML() throws {
        #expect(
            try files(.k3s, base: "https://edge:4890", ca: "/ca.pem") == [
                ClientFile(
                    path: "/etc/rancher/k3s/registries.yaml",
                    text: """
                        # /etc/rancher/k3s/registries.yaml
                        mirrors:
                          "docker.io":
                            endpoint:
                              - "https://edge:4890"
                          "corp.lan:5000":
                            endpoint:
                              - "https://edge:4890"
                              - "http://corp.lan:5000"
                        configs:
                          "edge:4890":
                            tls:
                              ca_file: "/ca.pem"

                        """)
            ])
    }

    @Test(arguments: ContainerClient.allCases)
    func listsSeveralNodesInOrder(client: ContainerClient) throws {
        let settings = try settings(base: "http://a:4890", "http://b:4890", "http://a:4890/")
        #expect(settings.nodes.map(\.authority) == ["a:4890", "b:4890"])
        let text = try #require(try settings.files(for: client).first).text
        let first = try #require(text.range(of: "a:4890"))
        let second = try #require(text.range(of: "b:4890"))
        #expect(first.lowerBound < second.lowerBound)
    }

    @Test(arguments: ContainerClient.allCases)
    func rejectsIPv6AddressForClientsWithoutSupport(client: ContainerClient) throws {
        let settings = try settings(base: "http://[fd00::1]:4890")
        guard client != .docker else {
            #expect(try settings.files(for: client)[0].text.contains("\"http://[fd00::1]:4890\""))
            return
        }
        let failure = try #require(throws: CommandFailure.self) { try settings.files(for: client) }
        #expect(failure.message.contains("fd00::1 edge") && failure.message.contains("http://edge:4890"))
    }

    @Test func includesEveryConfiguredRegistryAndAlias() throws {
        let names = try settings(base: "http://edge", registries: []).registries.map(\.name.text)
        #expect(names.contains("quay.io"))
        #expect(names.suffix(2) == ["corp.lan:5000", "images.corp"])
        #expect(!names.contains("index.docker.io"))
        #expect(names.filter { $0 == "docker.io" }.count == 1)
    }

    @Test(
        arguments: [
            ("http://edge/path", "docker.io", nil, "do not support a path"),
            ("edge:4890", "docker.io", nil, "https://"),
            ("http://edge", "nowhere.example", nil, "unknown registry"),
            ("http://edge", "docker.io", "/ca.pem", "plain http"),
            ("https://edge", "docker.io", "ca.pem", "absolute"),
            ("https://me:secret@edge", "docker.io", nil, "--url"),
        ] as [(String, String, String?, String)])
    func rejectsSettingsThatClientsCannotUse(base: String, registry: String, ca: String?, says: String) throws
    {
        let failure = try #require(throws: CommandFailure.self) {
            try settings(base: base, registries: [registry], ca: ca)
        }
        #expect(failure.status == .usage)
        #expect(failure.message.contains(says), "\(failure)")
        #expect(!failure.message.contains("secret"))
    }

    @Test func addsNotesAboutManualSteps() throws {
        let local = try settings(base: "http://127.0.0.1:4890")
        for client in ContainerClient.allCases {
            #expect(local.notes(for: client).contains { $0.contains("--url") })
            #expect(try settings(base: "http://edge").notes(for: client).allSatisfy { !$0.contains("--url") })
        }
        let other = try settings("[registry]\ndefault = \"quay.io\"", base: "http://edge", registries: [])
        #expect(other.notes(for: .docker).contains { $0.contains("registry.default") })
        let secure = try settings(base: "https://edge:1", ca: "/ca.pem")
        for (client, folder) in [(ContainerClient.podman, "containers"), (.docker, "docker")] {
            let command = "install -D -m 644 /ca.pem /etc/\(folder)/certs.d/edge:1/ca.crt"
            #expect(secure.notes(for: client).contains { $0.hasSuffix(command) })
        }
        let containerd = local.notes(for: .containerd).joined(separator: "\n")
        #expect(containerd.contains("version = 3\n  [plugins.\"io.containerd.cri.v1.images\".registry]"))
        #expect(containerd.contains("version = 2\n  [plugins.\"io.containerd.grpc.v1.cri\".registry]"))
    }
}

import FoundationEssentials
import Support
import Testing

@testable import MachineClients
@testable import NodeTestSupport

/// Plans for a directory with the files that users and distributions write.
struct ClientPlanTests {
    private static let facts = #"""
        {"registries": ["docker.io", "a.test:5000"], "hub_is_default": true, "node_port": 4890,
         "private_modules": ["corp.example/lib"]}
        """#
    private static let cri = #"[plugins."io.containerd.grpc.v1.cri""#
    private static let configPath = #"  config_path = "/etc/containerd/certs.d""#

    /// Returns the plan, and each planned file's text without the marker lines.
    private func plan(_ program: String, _ files: [String: String]) throws -> (ClientPlan, [String: String]) {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        _ = try directory.write("", to: "usr/bin/\(program)", mode: 0o755)
        for (path, text) in files { _ = try directory.write(text, to: String(path.dropFirst())) }
        let machine = Machine(
            try MachineRoot(directory.path), task: .configure, records: SetupRecords(),
            facts: try JSONCoding.decode(SetupFacts.self, from: Self.facts.utf8))
        machine.inspect()
        let plan = ClientPlan(configuring: machine)
        var texts: [String: String] = [:]
        for change in FileChanges(plan, on: machine).changes {
            let lines = MarkedText.lines(of: change.change?.wanted ?? Data()).filter { !$0.hasPrefix("# ") }
            texts[change.path] = lines.joined(separator: "\n")
        }
        return (plan, texts)
    }

    @Test(
        arguments: [
            (nil, "version = 2\n\(cri).registry]\n\(configPath)"),
            (
                "version = 2\n\(cri).registry]\n  config_path = \"\"\n",
                "version = 2\n\(cri).registry]\n\(configPath)"
            ),
            (
                "version = 2\n\(cri).registry]\n\(cri).registry.mirrors]\n",
                "version = 2\n\(cri).registry]\n\(configPath)\n\(cri).registry.mirrors]"
            ),
            (
                "version = 3\n[plugins.'io.containerd.cri.v1.images'.registry]\nconfig_path = '/etc/containerd/certs.d:/etc/docker/certs.d'",
                "version = 3\n[plugins.'io.containerd.cri.v1.images'.registry]\n\(configPath)"
            ),
            ("version = 2\n\(cri).registry]\nconfig_path = '/etc/containerd/certs.d/'", nil),
            ("disabled_plugins = [\"cri\"]\n", nil),
        ] as [(String?, String?)])
    func setsConfigPathOnlyWhereNeeded(present: String?, expected: String?) throws {
        let path = "/etc/containerd/config.toml"
        let (plan, texts) = try plan("containerd", present.map { [path: $0] } ?? [:])
        #expect(texts[path] == expected)
        #expect(plan.refusals.isEmpty)
    }

    @Test(arguments: [
        (
            "containerd", "/etc/containerd/config.toml",
            "version = 2\n\(cri).registry]\nmirrors = {x = {endpoint = []}}", "cannot be edited"
        ),
        ("containerd", "/etc/containerd/config.toml", "version = 2\n[plugins", "cannot be used"),
        ("dockerd", "/etc/docker/daemon.json", "{\"debug\": true,}", "not a JSON object"),
        ("dockerd", "/etc/docker/daemon.json", "{\"registry-mirrors\": \"x\"}", "not a list"),
        (
            "dockerd", "/etc/default/docker", "DOCKER_OPTS=\"--registry-mirror=https://m\"",
            "--registry-mirror"
        ),
        ("dockerd", "/etc/default/docker", "DOCKER_OPTS='--config-file /srv/d.json'", "/srv/d.json"),
        ("podman", "/etc/containers/policy.json", "{\"default\": 1}", "signature policy"),
        ("k3s", "/etc/rancher/k3s/registries.yaml", "mirrors:\n  \"*\":\n", "\"*\""),
        ("k3s", "/etc/rancher/k3s/registries.yaml", "mirrors: {b.test: {endpoint: [x]}}", "block style"),
        ("buildkitd", "/etc/buildkit/buildkitd.toml", "registry = {}", "tables"),
    ])
    func refusesSettingsThatItWouldBreak(program: String, path: String, text: String, reason: String) throws {
        let (plan, texts) = try plan(program, [path: text])
        #expect(plan.refusals.contains { $0.text.contains(reason) })
        #expect(texts[path] == nil)
        #expect(texts["/etc/docker/daemon.json"] == nil)
    }

    @Test func hostsFileRepeatsWhatItHides() throws {
        let files = [
            "/etc/docker/certs.d/a.test:5000/ca.crt": "", "/etc/docker/certs.d/a.test:5000/till.cert": "",
            "/etc/docker/certs.d/a.test:5000/till.key": "",
            "/etc/docker/certs.d/docker.io/hosts.toml": "[host.\"https://own\"]\n  ca = \"/own.crt\"\n",
        ]
        let (_, texts) = try plan("containerd", files)
        let directory = "/etc/docker/certs.d/a.test:5000"
        #expect(
            texts["/etc/containerd/certs.d/a.test:5000/hosts.toml"] == """
                ca = ["\(directory)/ca.crt"]
                client = [["\(directory)/till.cert", "\(directory)/till.key"]]
                [host."http://127.0.0.1:4898/v2/a.test:5000"]
                  capabilities = ["pull", "resolve"]
                  override_path = true
                """)
        #expect(
            texts["/etc/containerd/certs.d/docker.io/hosts.toml"]?.hasSuffix(
                "override_path = true\n[host.\"https://own\"]\n  ca = \"/own.crt\"") == true)
    }

    @Test(arguments: [
        ("", "GOPROXY=http://127.0.0.1:4898,direct\nGONOSUMDB=corp.example/lib"),
        (
            "GOPROXY=https://goproxy.cn\nGOPRIVATE=git.test\n",
            "GOPROXY=http://127.0.0.1:4898\nGOPRIVATE=git.test\nGONOSUMDB=git.test,corp.example/lib"
        ),
        (
            "GOPRIVATE=*.example\n",
            "GOPRIVATE=*.example\nGOPROXY=http://127.0.0.1:4898,direct"
        ),
        (
            "GOPROXY=goproxy.io|https://own.test,https://goproxy.cn/,direct\n",
            "GOPROXY=http://127.0.0.1:4898,https://own.test,direct\nGONOSUMDB=corp.example/lib"
        ),
        ("GOPROXY=https://artifacts.test,https://proxy.golang.org\n", nil),
        ("GOPROXY=direct\n", nil),
        ("GOPROXY=off\n", nil),
    ])
    func goNamesNoModuleToFurtherServers(present: String, expected: String?) throws {
        let path = "/etc/skel/.config/go/env"
        #expect(try plan("go", [path: present]).1[path] == expected)
    }

    @Test(arguments: [
        ("export GOPRIVATE='git.test,b.test' # ours", "GONOSUMDB=git.test,b.test,corp.example/lib"),
        ("# export GOPRIVATE=git.test", "GONOSUMDB=corp.example/lib"),
        ("export GOPRIVATE=$COMPANY", nil),
    ])
    func goKeepsPatternsOfShellProfiles(profile: String, expected: String?) throws {
        let text = try plan("go", ["/etc/skel/.profile": profile]).1["/etc/skel/.config/go/env"]
        #expect(text?.split(separator: "\n").first { $0.hasPrefix("GONOSUMDB") }.map(String.init) == expected)
    }

    @Test(arguments: [
        (#"["a.test"]"#, #"["*.corp.example/x"]"#, true),
        (#"["../../cron.d"]"#, "[]", false),
        (#"["_default"]"#, "[]", false),
        (#"["a.test\"]\n"]"#, "[]", false),
        (#"["localhost:5000"]"#, "[]", false),
        (#"["a.test", "a.test"]"#, "[]", false),
        ("[]", #"["*"]"#, false),
        ("[]", #"["*.com"]"#, false),
        ("[]", #"["a.test/x,*"]"#, false),
        ("[]", #"["a.test/x\nGOFLAGS=-toolexec=/tmp/x"]"#, false),
    ])
    func setupFileHasOnlyPlainNames(registries: String, modules: String, isValid: Bool) throws {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        let text = #"{"registries": \#(registries), "hub_is_default": true, "private_modules": \#(modules)}"#
        _ = try directory.write(text, to: SetupFacts.fileName)
        #expect(((try? SetupFacts.read(from: directory.path)) != nil) == isValid)
    }
}

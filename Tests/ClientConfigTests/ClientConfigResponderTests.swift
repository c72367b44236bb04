import Access
import ClientConfig
import FleetModel
import Foundation
import HTTPFront
import Logging
import NodeConfig
import NodeEnvironment
import NodeTrust
import Support
import Testing

@testable import NodeTestSupport

@Suite("The settings that a node gives to clients")
struct ClientConfigResponderTests {
    private static let site = """
        [go]
        private = ["corp.example"]
        [[registry.upstream]]
        name = "corp.example:5000"
        [[access.rule]]
        content = "go/corp.example"
        who = "anyone"
        give = "private"

        """

    private func answer(
        _ target: String, _ text: String = site, query: String? = nil,
        headers: Headers = ["Host": "edge:4890"], isSecure: Bool = false
    ) async throws -> (status: Int, text: String) {
        let configuration = try NodeConfiguration.parse(text, environment: ["HOME": "/h"]).configuration
        let secrets = try NodeSecrets.read(for: configuration)
        let access = try AccessRules(
            secrets.access, logger: Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() }))
        let offer = try ClientSetupProvider(configuration, secrets: secrets)
        let router = Router(ClientConfigResponder.routes(offer, access: access))
        let request = Request(target: target, query: query, headers: headers, isSecure: isSecure)
        let response: Response
        switch router.respond(to: request) {
        case .now(let made): response = made
        case .later(let work): response = await work()
        }
        guard case .array(let bytes) = response.body else { return (Int(response.status.code), "") }
        return (Int(response.status.code), String(decoding: bytes, as: UTF8.self))
    }

    /// Runs a script as `curl ... | sh -s FOLDER` does, for somebody whose files nobody else may read.
    private func run(
        _ script: String, below folder: TemporaryDirectory, programs: String = "/usr/bin:/bin"
    ) async throws -> TestProcess.Result {
        try await TestProcess.run(
            "/bin/sh", ["-s", folder.path], environment: ["PATH": programs], input: "umask 077\n" + script)
    }

    @Test func scriptInstallsFilesAndPreservesForeignOnes() async throws {
        let folder = try TemporaryDirectory()
        let (status, script) = try await answer(
            "/client-config/containerd", query: "registry=docker.io&registry=corp.example%3A5000")
        #expect(status == 200)
        let first = try await run(script, below: folder)
        #expect(first.status == 0, "\(first.errors)")
        #expect(first.errors.contains("note: for Kubernetes"))
        let location = "etc/containerd/certs.d/corp.example:5000/hosts.toml"
        let file = try folder.read(location)
        #expect(file.hasPrefix("# /\(location)\nserver = \"https://corp.example:5000\"\n"))
        #expect(file.contains("[host.\"http://edge:4890/v2/corp.example:5000\"]"))
        #expect(file.hasSuffix("\n") && !file.hasSuffix("\n\n"))
        #expect(try folder.mode(location) == 0o644)
        let second = try await run(script, below: folder)
        #expect(second.status == 0 && second.output.contains("hosts.toml is up to date"))
        _ = try folder.write("other\n", to: location)
        let third = try await run(script, below: folder)
        #expect(third.status == 73 && third.errors.contains("merge this by hand"))
        #expect(try folder.read(location) == "other\n")
    }

    @Test(
        arguments: [
            ("{}", ["http://edge:4890"], ["edge:4890"]), ("", ["http://edge:4890"], ["edge:4890"]),
            (
                """
                {
                  "log-opts": { "registry-mirrors": ["not here"], "max-size": "10m" },
                  "registry-mirrors": [
                    "https://former.corp:4890"
                  ],
                  "insecure-registries" : ["edge:4890"]
                }
                """, ["http://edge:4890", "https://former.corp:4890"], ["edge:4890"]
            ),
            (#"{"hosts":["a\"]"],"registry-mirrors":[]}"#, ["http://edge:4890"], ["edge:4890"]),
        ] as [(String, [String], [String])])
    func mergesIntoDaemonJSONIdempotently(present: String, mirrors: [String], insecure: [String]) async throws
    {
        for node in ["edge:4890", "[fd00::1]:4890"] {
            func named(_ text: String) -> String { text.replacing("edge:4890", with: node) }
            let folder = try TemporaryDirectory()
            _ = try folder.write(named(present), to: "etc/docker/daemon.json")
            let script = try await answer(
                "/client-config/docker", query: "registry=docker.io", headers: ["Host": node]
            ).text
            let first = try await run(script, below: folder)
            #expect(first.status == 0, "\(first.errors)")
            let text = try folder.read("etc/docker/daemon.json")
            let object = try #require(JSONSerialization.jsonObject(with: Data(text.utf8)) as? [String: Any])
            #expect(object["registry-mirrors"] as? [String] == mirrors.map(named))
            #expect(object["insecure-registries"] as? [String] == insecure.map(named))
            #expect(!present.contains("log-opts") || object["log-opts"] != nil)
            if !present.isEmpty { #expect(try folder.read("etc/docker/daemon.json.old") == named(present)) }
            let second = try await run(script, below: folder)
            #expect(second.output.contains("daemon.json is up to date"))
            #expect(try folder.read("etc/docker/daemon.json") == text)
        }
    }

    @Test(
        arguments: [
            (
                """
                mirrors:
                    docker.io:
                        endpoint:
                        - "http://edge2:4890" # another one
                configs:
                    "corp.example:5000":
                        auth: {username: ci}

                """,
                """
                mirrors:
                    "corp.example:5000":
                      endpoint:
                        - "http://edge:4890"
                    docker.io:
                        endpoint:
                        - "http://edge:4890"
                        - "http://edge2:4890" # another one
                configs:
                    "corp.example:5000":
                        auth: {username: ci}

                """
            ),
            (
                "configs:\n  a:\n    auth: {}\n",
                """
                configs:
                  a:
                    auth: {}
                mirrors:
                  "docker.io":
                    endpoint:
                      - "http://edge:4890"
                  "corp.example:5000":
                    endpoint:
                      - "http://edge:4890"

                """
            ),
            ("mirrors: {docker.io: {endpoint: [a]}}\n", nil),
        ] as [(String, String?)])
    func mergesIntoRegistriesYAMLUnlessSyntaxIsUnsupported(present: String, expected: String?) async throws {
        let folder = try TemporaryDirectory()
        let location = "etc/rancher/k3s/registries.yaml"
        _ = try folder.write(present, to: location)
        let script = try await answer(
            "/client-config/k3s", query: "registry=docker.io&registry=corp.example:5000"
        ).text
        let first = try await run(script, below: folder)
        #expect(first.status == (expected == nil ? 73 : 0), "\(first.errors)")
        #expect(try folder.read(location) == expected ?? present)
        _ = try await run(script, below: folder)
        #expect(try folder.read(location) == expected ?? present)
    }

    @Test func configuresOnlyInstalledClients() async throws {
        let folder = try TemporaryDirectory()
        let script = try await answer("/client-config", headers: ["Host": "edge:4890", "Accept": "*/*"]).text
        // A machine with podman and go.
        let programs = folder.path + "/bin"
        for name in ["podman", "go"] { _ = try folder.write("", to: "bin/" + name, mode: 0o755) }
        for name in ["cat", "awk", "mkdir", "cp", "mv", "rm", "sort", "sed", "grep"] {
            _ = try folder.write(
                "#!/bin/sh\nexec /usr/bin/env PATH=/usr/bin:/bin \(name) \"$@\"\n", to: "bin/" + name,
                mode: 0o755)
        }
        let own = script.replacing("PATH=$PATH:/usr/local/bin:/usr/sbin:/sbin", with: "")
        let result = try await run(own, below: folder, programs: programs)
        #expect(result.status == 0, "\(result.errors)")
        #expect(
            try folder.read("etc/containers/registries.conf.d/edgenode.conf").contains("edge:4890/docker.io"))
        #expect(result.output.contains("eval \"$(curl -fsS http://edge:4890/client-config/go)\""))
        #expect(!result.output.contains("docker:"))
    }

    @Test func writesToCustomHostsDirectory() async throws {
        let folder = try TemporaryDirectory()
        let script = try await answer(
            "/client-config/containerd", query: "registry=docker.io&hosts-dir=/var/lib/k3s/certs.d/"
        ).text
        #expect(try await run(script, below: folder).status == 0)
        #expect(try folder.read("var/lib/k3s/certs.d/docker.io/hosts.toml").contains("dial_timeout"))
    }

    @Test func escapesQuotesWithCombiningAccentsInPaths() async throws {
        let folder = try TemporaryDirectory()
        let name = "/a'%CC%81;echo%20$0;%22%CC%81"
        let script = try await answer(
            "/client-config/containerd", query: "registry=docker.io&hosts-dir=\(name)&ca=\(name)",
            isSecure: true
        ).text
        #expect(try await run(script, below: folder).status == 0)
        let file = try folder.read("a'\u{301};echo $0;\"\u{301}/docker.io/hosts.toml")
        #expect(file.hasSuffix("  ca = \"/a'\u{301};echo $0;\\\"\u{301}\"\n"))
    }

    @Test func leavesFileUnchangedWhenBackupFails() async throws {
        let folder = try TemporaryDirectory()
        _ = try folder.write("{}", to: "etc/docker/daemon.json")
        // What is no file cannot be replaced by one.
        _ = try folder.write("", to: "etc/docker/daemon.json.old/daemon.json/x")
        let script = try await answer("/client-config/docker", query: "registry=docker.io").text
        let result = try await run(script, below: folder)
        #expect(result.status == 73 && result.errors.contains("cannot write"), "\(result.errors)")
        #expect(try folder.read("etc/docker/daemon.json") == "{}")
    }

    @Test func installsCAWhereClientExpectsIt() async throws {
        let folder = try TemporaryDirectory()
        _ = try folder.write("authority\n", to: "etc/ssl/site.pem")
        let script = try await answer(
            "/client-config/podman", query: "ca=/etc/ssl/site.pem", headers: ["Host": "edge"], isSecure: true
        ).text
        let result = try await run(script, below: folder)
        #expect(result.status == 0, "\(result.errors)")
        #expect(try folder.read("etc/containers/certs.d/edge/ca.crt") == "authority\n")
    }

    @Test(
        arguments: [
            (nil, ["Host": "edge:4890"], false, "http://edge:4890"),
            (nil, ["Host": "edge"], true, "https://edge"),
            (nil, ["Host": "edge", "X-Forwarded-Proto": "https"], false, "https://edge"),
            ("url=http://a&url=http%3A%2F%2Fb", ["Host": "edge"], false, "http://a|http://b"),
        ] as [(String?, [String: String], Bool, String)])
    func takesNodeURLFromRequestOrQuery(
        query: String?, fields: [String: String], isSecure: Bool, expected: String
    ) async throws {
        var headers = Headers()
        for (name, value) in fields { headers.add(name, value) }
        let text = try await answer("/client-config/go", query: query, headers: headers, isSecure: isSecure)
            .text
        #expect(text.contains("\nexport GOPROXY='\(expected)'\n"))
        #expect(text.contains("export GONOSUMDB='corp.example'\n"))
    }

    /// One site: a registry and modules for everybody, others for a token or for some teams only.
    private static func teams(_ folder: TemporaryDirectory, token: AccessToken) throws -> String {
        let password = try folder.write("secret\n", to: "password")
        return """
            [go]
            private = ["open.example", "corp.example/vault", "*.corp.example"]
            [[registry.upstream]]
            name = "images.lan"
            [[registry.upstream]]
            name = "corp.example:5000"
            aliases = ["corp.example"]
            user = "edge"
            password_file = "\(password)"
            [[registry.upstream]]
            name = "ghcr.io"
            user = "edge"
            password_file = "\(password)"
            [[access.token]]
            name = "ci"
            sha256 = "\(Hex.encode(token.digest.bytes))"
            [[access.rule]]
            content = ["go/open.example/a", "oci/images.lan"]
            who = "anyone"
            give = "private"
            [[access.rule]]
            content = "oci/quay.io"
            who = "anyone"
            give = "nothing"
            [[access.rule]]
            content = ["go/*.corp.example", "oci/corp.example:5000/team"]
            who = "users"
            give = "private"

            """
    }

    @Test func listsOnlyNamesThatAccessRulesAllow() async throws {
        let folder = try TemporaryDirectory()
        let secret = AccessToken.newSecret()
        let token = AccessToken(secret: secret, name: "ci", role: .viewer)
        let text = try Self.teams(folder, token: token)
        for status in ["anyone", "viewer"] {
            let text = "[access]\nstatus = \"\(status)\"\n" + text
            func metadata(_ authorization: String?) async throws -> ClientSetupInfo {
                var headers: Headers = ["Host": "edge:4890"]
                if let authorization { headers.add("Authorization", authorization) }
                let answer = try await answer("/client-config", text, headers: headers, isSecure: true)
                #expect(answer.status == 200)
                return try JSONDecoder().decode(ClientSetupInfo.self, from: Data(answer.text.utf8))
            }
            let stranger = try await metadata(nil)
            #expect(stranger.privateModules == ["open.example"])
            let names = stranger.registries.map(\.name)
            #expect(names.contains("docker.io") && names.contains("images.lan") && names.contains("ghcr.io"))
            #expect(!names.contains("quay.io") && !names.contains { $0.hasPrefix("corp.example") })
            let known = try await metadata("Bearer " + secret)
            #expect(known.privateModules == ["open.example", "*.corp.example"])
            #expect(known.registries.map(\.name).suffix(2) == ["corp.example:5000", "corp.example"])
            for target in ["/client-config/podman", "/client-config/go", "/client-config/docker"] {
                #expect(try await !answer(target, text).text.contains("corp.example"), "\(target)")
            }
        }
    }

    @Test func shellDoesNotExecuteModulePatterns() async throws {
        let text =
            "[go]\nprivate = [\"re:a\\necho b\"]\n[[access.rule]]\ncontent = \"go\"\nwho = \"anyone\"\ngive = \"private\"\n"
        let script = try await answer("/client-config/go", text).text
        #expect(script.contains("re:a\n# echo b"))
        #expect(try await TestProcess.run("/bin/sh", ["-c", script]).output.isEmpty)
    }

    @Test func rejectsUnauthorizedClientWithErrorScript() async throws {
        let text = "[[access.rule]]\ncontent = \"*\"\nwho = \"anyone\"\ngive = \"nothing\"\n"
        #expect(try await answer("/client-config", text, isSecure: true).status == 401)
        let script = try await answer("/client-config/podman", text, isSecure: true)
        #expect(script.status == 401)
        let result = try await TestProcess.run("/bin/sh", ["-c", script.text])
        #expect(result.status == 1 && result.errors.contains("credentials for this node are required"))
        let typing = try await answer(
            "/client-config/go", headers: ["Host": "edge", "Authorization": "Bearer edgenode_x"],
            isSecure: true)
        #expect(typing.status == 401 && typing.text.contains("token"))
    }

    @Test(
        arguments: [
            ("/client-config/dokcer", nil, 404, "docker"),
            ("/client-config/podman", "url=http://[::1]", 400, "IPv6"),
            ("/client-config/k3s", "registry=it%27s", 400, "it's"),
            ("/client-config/k3s", "registry=a'%CC%81;echo%20x;%23", 400, ";echo x;#"),
            ("/client-config/k3s", "registry=%1B[2J%5C033", 400, "\\u001b[2J\\033"),
            ("/client-config/go", "url=$(x)", 400, "https://"),
            ("/client-config/go", "url=`{|^}[%ff&&=&x", 400, "https://"),
        ] as [(String, String?, Int, String)])
    func rejectsInvalidRequestWithSafelyQuotedError(target: String, query: String?, status: Int, says: String)
        async throws
    {
        let answer = try await answer(target, query: query)
        #expect(answer.status == status)
        let result = try await TestProcess.run("/bin/sh", ["-c", answer.text])
        #expect(result.status == 1 && result.output.isEmpty)
        #expect(result.errors.hasPrefix("edgenode: ") && result.errors.contains(says), "\(result.errors)")
    }
}

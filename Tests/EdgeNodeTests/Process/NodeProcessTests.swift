import Foundation
import Gossip
import Testing

@testable import NodeTestSupport

@Suite("The program", .serialized)
struct NodeProcessTests {
    @Test(arguments: [SIGTERM, SIGINT])
    func servesWithoutConfigurationAndStopsGracefully(signal: Int32) async throws {
        let node = try NodeProcess()
        let (process, url) = try await node.start()
        #expect(url.hasPrefix("http://127.0.0.1:"))
        #expect(try await NodeProcess.get(url + "/healthz").status == 200)
        #expect(try await NodeProcess.get(url + "/readyz").status == 200)
        #expect(try await NodeProcess.get(url + "/metrics").body.contains("\nedgenode_uptime_seconds "))
        #expect(try await NodeProcess.get(url + "/sumdb/sum.golang.org/supported").status == 200)
        #expect(try await NodeProcess.get(url + "/api/v1/admin/pins").status == 404)
        #expect(FileManager.default.fileExists(atPath: node.data + "/run.json"))

        process.signal(signal)
        let result = try await process.wait()
        #expect(result.status == 0, "\(result.errors)")
        #expect(result.errors.contains("stopped"))
        #expect(result.output.isEmpty)
        #expect(!FileManager.default.fileExists(atPath: node.data + "/run.json"))
    }

    @Test func restrictsDataFilesToOwner() async throws {
        let node = try NodeProcess()
        let (process, _) = try await node.start()
        for name in ["", "/node.key", "/run.json", "/audit.log", "/store"] {
            let attributes = try FileManager.default.attributesOfItem(atPath: node.data + name)
            let mode = try #require(attributes[.posixPermissions] as? Int)
            #expect(mode & 0o077 == 0, "\(name) has mode \(String(mode, radix: 8))")
        }
        process.signal(SIGTERM)
        _ = try await process.wait()
    }

    @Test func reportsInvalidConfigurationLineAndDoesNotStart() async throws {
        let node = try NodeProcess()
        let file = try node.folder.write("[store]\n\ncapasity = \"1 GiB\"\n", to: "c.toml")
        for command in ["run", "key", "warm"] {
            let result = try await node.run(
                command, "--config", file, command == "warm" ? "example.com/m" : "--config=" + file)
            #expect(result.status == 78)
            #expect(
                result.errors
                    == "edgenode: \(file):3: store.capasity: unknown key; did you mean \"capacity\"?\n")
        }
        #expect(try await node.run("config", "check", "--config", file).status == 78)
        #expect(!FileManager.default.fileExists(atPath: node.data))
    }

    @Test(arguments: [
        "[upstream]\nca_files = [\"/none.pem\"]",
        "[[registry.upstream]]\nname = \"r.example\"\nca_files = [\"/none.pem\"]",
        "[[registry.upstream]]\nname = \"r.example\"\nclient_certificate_file = \"/none.pem\"\n"
            + "client_key_file = \"KEY\"",
        "[cluster]\nsecret_file = \"/none.pem\"\n[[cluster.member]]\nkey = \"MEMBER\"",
    ])
    func reportsMissingConfiguredFiles(settings: String) async throws {
        let node = try NodeProcess()
        let text = settings.replacingOccurrences(of: "KEY", with: try node.folder.write("", to: "key"))
            .replacingOccurrences(of: "MEMBER", with: "\(try NodeKey.generate().id)")
        let file = try node.folder.write(text + "\n", to: "c.toml")
        let result = try await node.run("config", "check", "--config", file)
        #expect(result.status != 0)
        #expect(result.errors.contains("/none.pem"), "\(result.errors)")
        #expect(try await node.run("run", "--config", file).status != 0)
    }

    @Test func reportsEachMissingSecretFileOnce() async throws {
        let node = try NodeProcess()
        func table(_ kind: String, _ name: String, _ file: String) -> String {
            "[[\(kind)]]\n\(name)\nuser = \"u\"\npassword_file = \"\(file)\"\n"
        }
        let text =
            table("registry.upstream", "name = \"a.example\"", "/none/a")
            + table("registry.upstream", "name = \"b.example\"", "/none/b")
            + table("registry.upstream", "name = \"c.example\"", "/none/b")
            + table("go.upstream", "url = \"https://sum.golang.org\"", "/none/d")
        let file = try node.folder.write(text, to: "c.toml")
        let result = try await node.run("config", "check", "--config", file)
        #expect(result.status == 66)
        let lines = result.errors.split(separator: "\n")
        for path in ["/none/a", "/none/b", "/none/d"] {
            #expect(lines.count { $0.contains("\(path) is not readable") } == 1, "\(result.errors)")
        }
    }

    @Test func reportsMissingConfigurationFileAndUnknownVariable() async throws {
        var node = try NodeProcess()
        let result = try await node.run("run", "--config", node.folder.path + "/none.toml")
        #expect(result.status == 78)
        #expect(result.errors.contains("none.toml: cannot be read: No such file or directory"))
        node.environment["EDGENODE_STROE_CAPACITY"] = "1"
        let other = try await node.run("config", "check")
        #expect(other.status == 78)
        #expect(other.errors.contains("EDGENODE_STROE_CAPACITY in the environment"))
        #expect(other.errors.contains("EDGENODE_STORE_CAPACITY"))
    }

    @Test func refusesDataDirectoryOrAddressInUse() async throws {
        let node = try NodeProcess()
        let (process, url) = try await node.start()
        // It takes seconds, because a killed one would end within them.
        async let later = node.run("run")
        var other = try NodeProcess()
        other.environment["EDGENODE_NODE_LISTEN"] = String(url.dropFirst("http://".count))
        let third = try await other.run("run")
        #expect(third.status == 69)
        #expect(third.errors.contains("node.listen: cannot listen on 127.0.0.1:"))
        #expect(third.errors.contains(": the port is in use by another process; "), "\(third.errors)")
        let second = try await later
        #expect(second.status == 69)
        #expect(second.errors.contains("in use"))
        process.signal(SIGTERM)
        #expect(try await process.wait().status == 0)
    }

    @Test func restartsAfterBeingKilled() async throws {
        let node = try NodeProcess()
        let (process, _) = try await node.start()
        process.signal(SIGKILL)
        _ = try await process.wait()
        #expect(FileManager.default.fileExists(atPath: node.data + "/run.json"))
        let warm = try await node.run("warm", "example.com/m@v1.0.0")
        #expect(warm.status == 69)
        #expect(warm.errors.contains("start it with: edgenode run"))
        let (again, _) = try await node.start()
        again.signal(SIGTERM)
        #expect(try await again.wait().status == 0)
    }

    @Test func printsStablePublicKeyAndNeverPrivateKey() async throws {
        let node = try NodeProcess()
        let first = try await node.run("key")
        #expect(first.status == 0)
        #expect(first.output.hasPrefix("edgenode-ed25519:"))
        #expect(try await node.run("key").output == first.output)
        let (process, _) = try await node.start()
        #expect(try await node.run("key").output == first.output)
        process.signal(SIGTERM)
        let log = try await process.wait().errors
        #expect(log.contains(first.output.trimmingCharacters(in: .newlines)))
        let file = try String(contentsOfFile: node.data + "/node.key", encoding: .utf8)
        #expect(!log.contains(file.split(separator: "\n")[1]))

        try FileManager.default.setAttributes(
            [.posixPermissions: 0o644], ofItemAtPath: node.data + "/node.key")
        let exposed = try await node.run("key")
        #expect(exposed.status == 77)
        #expect(exposed.errors.contains("chmod 600"))
        let (restarted, _) = try await node.start()
        restarted.signal(SIGTERM)
        #expect(try await restarted.wait().errors.contains("node.key was accessible to all users"))
        #expect(try await node.run("key").output == first.output)
    }

    @Test func reportsStatusAsTableOrJSONAndWhenStopped() async throws {
        var node = try NodeProcess()
        #expect(try await node.run("status").status == 69)
        let (process, url) = try await node.start()
        let table = try await node.run("status")
        #expect(table.status == 0)
        #expect(table.output.contains("ready"))
        #expect(table.output.contains("https://sum.golang.org/"))
        let json = try await node.run("status", "--json", "--url", url)
        let object = try JSONSerialization.jsonObject(with: Data(json.output.utf8)) as? [String: Any]
        let version = try #require((object?["node"] as? [String: Any])?["version"] as? String)
        #expect(try await node.run("version").output.split(whereSeparator: \.isWhitespace)[1] == version)
        process.signal(SIGTERM)
        _ = try await process.wait()
        #expect(try await node.run("status").status == 69)

        node.environment["EDGENODE_METRICS_ENABLED"] = "false"
        let (other, there) = try await node.start()
        #expect(try await TestProcess.run("/usr/bin/curl", ["-sf", there + "/metrics"]).status != 0)
        other.signal(SIGTERM)
        _ = try await other.wait()
    }

    @Test(arguments: [false, true])
    func administersStoreWithOrWithoutRunningNode(isRunning: Bool) async throws {
        let node = try NodeProcess()
        let running = isRunning ? try await node.start().process : nil
        #expect(try await node.run("pin", "example.com/m@v1.0.0", "example.com/n").status == 0)
        let list = try node.folder.write("nginx:1.27\n", to: "images.txt")
        for word in [list, "example.com/m@latest", "./nowhere"] {
            let refused = try await node.run("pin", "example.com/other", word)
            #expect(refused.status == 64, "\(word): \(refused.errors)")
        }
        let pins = try await node.run("pins")
        #expect(pins.output == "go/example.com/m@v1.0.0.*\ngo/example.com/n@*\n", "\(pins.errors)")
        #expect(try await node.run("unpin", "example.com/n").status == 0)
        let missing = try await node.run("unpin", "example.com/n")
        #expect(missing.status == 1)
        #expect(missing.errors.contains("no such pin: go/example.com/n@*"))
        #expect(try await node.run("pins").output == "go/example.com/m@v1.0.0.*\n")
        let verified = try await node.run("verify")
        #expect(verified.status == 0)
        #expect(verified.output == "verified 0 objects, 0 B: 0 corrupt\n", "\(verified.errors)")
        let cleaned = try await node.run("gc")
        #expect(cleaned.status == 0)
        #expect(cleaned.output.hasPrefix("freed "), "\(cleaned.errors)")
        guard let running else { return }
        running.signal(SIGTERM)
        _ = try await running.wait()
        let audit = try String(contentsOfFile: node.data + "/audit.log", encoding: .utf8)
        #expect(audit.contains("\"action\":\"pin\",\"subject\":\"go/example.com/n@*\""))
        #expect(audit.contains("\"action\":\"unpin\""))
    }

    @Test func printsGoSettingsForRunningNode() async throws {
        let node = try NodeProcess()
        let (process, url) = try await node.start()
        #expect(try await node.run("client-config", "go").output.contains("export GOPROXY='\(url)'\n"))
        process.signal(SIGTERM)
        _ = try await process.wait()
        let unreachable = try await node.run("client-config", "go", "--url", "http://127.0.0.1:1/")
        #expect(unreachable.output.contains("GOPROXY='http://127.0.0.1:1'"))
        #expect(unreachable.errors.contains("private registries and modules are omitted"))
        let folder = node.folder.path + "/client"
        for says in ["wrote ", "is up to date"] {
            let written = try await node.run(
                "client-config", "k3s", "--url", "http://127.0.0.1:1", "--into", folder)
            #expect(written.status == 0 && written.output.contains(says), "\(written.errors)")
        }
        #expect(try node.folder.read("client/etc/rancher/k3s/registries.yaml").contains("- \"http://"))
    }

    @Test func servesClientSettingsToOtherMachines() async throws {
        let node = try NodeProcess()
        let text = """
            [go]
            private = ["corp.example"]
            [[registry.upstream]]
            name = "corp.example:5000"
            [[access.rule]]
            content = "go/corp.example"
            who = "anyone"
            give = "private"
            """
        let (process, url) = try await node.start("--config", try node.folder.write(text, to: "c.toml"))
        let elsewhere = try NodeProcess()
        let podman = try await elsewhere.run("client-config", "podman", "--url", url)
        #expect(podman.output.contains("prefix = \"corp.example:5000\""), "\(podman.errors)")
        let go = try await elsewhere.run("client-config", "go", "--url", url)
        #expect(go.output.contains("GONOSUMDB='corp.example'"))
        let script = try await NodeProcess.get(url + "/client-config/go")
        #expect(script.status == 200)
        #expect(script.body.contains(go.output))
        process.signal(SIGTERM)
        _ = try await process.wait()
    }

    @Test func showsItsOwnName() async throws {
        var node = try NodeProcess()
        node.environment["EDGENODE_NODE_NAME"] = "edge-oslo"
        let (process, url) = try await node.start()
        #expect(try await NodeProcess.get(url + "/").body.contains("<h1>edge-oslo "))
        #expect(try await NodeProcess.get(url + "/api/v1/status").body.contains("\"edge-oslo\""))
        process.signal(SIGTERM)
        _ = try await process.wait()
    }

    @Test func showsVersionHelpAndOverrides() async throws {
        let node = try NodeProcess()
        let version = try await node.run("version")
        #expect(version.output.hasPrefix("edgenode "))
        #expect(try await node.run("--version").output == version.output)
        #expect(try await node.run("help", "all").output.contains("SUBCOMMANDS"))
        #expect(try await node.run("config", "variables").output.contains("EDGENODE_STORE_CAPACITY\n"))
        #expect(try await node.run("nonsense").status == 64)
        #expect(
            try await node.run("config", "check").output
                == "the defaults (no configuration file): no errors\n")
    }

    @Test func reloadsLogLevelOnSIGHUPUnlessInvalid() async throws {
        let node = try NodeProcess()
        let file = try node.folder.write("[log]\nlevel = \"notice\"\n", to: "c.toml")
        let (process, _) = try await node.start("--config", file)
        _ = try node.folder.write("[log]\nlevel = \"loud\"\n", to: "c.toml")
        process.signal(SIGHUP)
        #expect(try await process.waitForErrors(containing: "reload failed").contains("log.level"))
        _ = try node.folder.write("[log]\nlevel = \"debug\"\n", to: "c.toml")
        process.signal(SIGHUP)
        _ = try await process.waitForErrors(containing: "level=debug")
        process.signal(SIGTERM)
        #expect(try await process.wait().status == 0)
    }

    @Test func logsOneJSONObjectPerLine() async throws {
        var node = try NodeProcess()
        node.environment["EDGENODE_LOG_FORMAT"] = "json"
        let process = try TestProcess(NodeProcess.program, ["run"], environment: node.environment)
        _ = try await process.waitForErrors(containing: "\"message\":\"serving\"")
        process.signal(SIGTERM)
        let lines = try await process.wait().errors.split(separator: "\n")
        #expect(lines.count >= 4)
        for line in lines {
            let object = try JSONSerialization.jsonObject(with: Data(line.utf8)) as? [String: String]
            #expect(object?["level"] != nil)
        }
    }
}

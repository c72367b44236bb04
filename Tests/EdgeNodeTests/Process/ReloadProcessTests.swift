import Foundation
import Support
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport

@Suite("Reloading a running node", .serialized)
struct ReloadProcessTests {
    @Test func reloadsRulesUsersAndRegistriesWithoutDroppingConnections() async throws {
        let node = try NodeProcess()
        let settings = "sumdb = []\n[go]\nupstreams = \"off\"\n[log]\nlevel = \"debug\"\n"
        let closed =
            "[access]\nstatus = \"viewer\"\n[[access.rule]]\ncontent = \"*\"\nwho = \"anyone\"\ngive = \"nothing\"\n"
        let file = try node.folder.write(settings, to: "c.toml")
        let (process, url) = try await node.start("--config", file)
        // Two requests on one connection, the second one when a file is there.
        let go = node.folder.path + "/go"
        let port = String(url.split(separator: ":").last ?? "")
        let client = try TestProcess(
            "/bin/bash",
            [
                "-c",
                """
                exec 3<>/dev/tcp/127.0.0.1/$0
                printf 'GET /api/v1/status HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n' >&3
                read -r line <&3 && echo "$line" >&2
                until [ -e "$1" ]; do sleep 0.05; done
                printf 'GET /api/v1/status HTTP/1.1\\r\\nHost: x\\r\\nConnection: close\\r\\n\\r\\n' >&3
                cat <&3
                """, port, go,
            ], environment: ["PATH": "/usr/bin:/bin"])
        _ = try await client.waitForErrors(containing: "200")

        let broken = try node.folder.write(settings + "[acces]\n", to: "c.toml")
        process.signal(SIGHUP)
        _ = try await process.waitForErrors(containing: "reload failed")
        #expect(try await node.run("reload", "--config", broken).status == 78)
        #expect(try await NodeProcess.get(url + "/api/v1/status").status == 200)

        _ = try node.folder.write(settings + "[store]\nmemory = \"64 MiB\"\n" + closed, to: "c.toml")
        let reloaded = try await node.run("reload", "--config", file)
        #expect(reloaded.status == 0, "\(reloaded.errors)")
        #expect(reloaded.output.contains("applied: access"), "\(reloaded.output)")
        #expect(reloaded.output.contains("restart the node to apply: store.memory"), "\(reloaded.output)")
        #expect(try await NodeProcess.get(url + "/api/v1/status").status == 401)
        #expect(try await node.run("status", "--config", file).status == 0)
        _ = try node.folder.write("", to: "go")
        let answer = try await client.wait().output
        #expect(answer.contains("HTTP/1.1 401 "), "the connection was cut: \(answer.suffix(300))")

        _ = try node.folder.write(settings, to: "c.toml")
        #expect(try await node.run("reload", "--config", file).status == 0)
        #expect(try await NodeProcess.get(url + "/api/v1/status").status == 200)
        _ = try await process.waitForErrors(
            containing: "all requests that began before the reload have finished")
        process.signal(SIGTERM)
        #expect(try await process.wait().status == 0)
    }

    @Test func reloadsHostingAndLimitsWithoutInterruptingUpload() async throws {
        let node = try NodeProcess()
        func write(_ text: String) throws -> String {
            try node.folder.write(
                """
                sumdb = []
                [registry]
                public = false
                [[registry.hosted]]
                name = "site"
                push = ["anyone"]
                \(text)
                """, to: "c.toml")
        }
        let file = try write("")
        let (process, url) = try await node.start("--config", file)
        let layer = String(repeating: "layer", count: 20_000)
        let part = try node.folder.write(layer, to: "layer")
        func ask(_ path: String, _ arguments: String...) async throws -> String {
            try await TestProcess.run(
                "/usr/bin/curl", ["-si", "-m", "60", "-H", "Expect:"] + arguments + [url + path]
            ).output
        }
        func location(_ answer: String) -> String {
            let line = answer.split(whereSeparator: \.isNewline).first { $0.hasPrefix("Location: ") } ?? ""
            return String(line.dropFirst("Location: ".count)).replacingOccurrences(of: url, with: "")
        }
        let begun = try await ask("/v2/site/app/blobs/uploads/", "-X", "POST")
        let sent = try await ask(location(begun), "-X", "PATCH", "--data-binary", "@" + part)
        #expect(sent.contains(" 202 "), "\(sent)")
        #expect(try await ask("/v2/lab/app/blobs/uploads/", "-X", "POST").contains(" 404 "))

        _ = try write(
            """
            [[registry.hosted]]
            name = "lab"
            push = ["anyone"]
            [limits]
            connections = 7
            [[warm]]
            name = "nightly"
            what = ["example.com/m@v1.0.0"]
            at = ["22:00"]
            """)
        let reloaded = try await node.run("reload", "--config", file)
        #expect(reloaded.output == "applied: limits, warm, access, registry\n", "\(reloaded)")
        let digest = Digest(of: layer.utf8)
        let finished = try await ask(location(sent) + "?digest=\(digest)", "-X", "PUT")
        #expect(finished.contains(" 201 "), "the upload was lost: \(finished)")
        #expect(try await ask("/v2/lab/app/blobs/uploads/", "-X", "POST").contains(" 202 "))
        #expect(try await node.run("status", "--config", file).output.contains("nightly"))
        process.signal(SIGTERM)
        #expect(try await process.wait().status == 0)
    }

    @Test func disconnectsMemberRemovedFromList() async throws {
        let nodes = [try NodeProcess(), try NodeProcess()]
        let ports = [try NodeProcess.freePort(), try NodeProcess.freePort()]
        let secret = "A2345678901234567890123456789012345678901AA"
        var tables: [String] = []
        for (node, port) in zip(nodes, ports) {
            let key = try await node.run("key").output.trimmingCharacters(in: .whitespacesAndNewlines)
            tables.append("[[cluster.member]]\nkey = \"\(key)\"\naddress = \"127.0.0.1:\(port)\"\n")
        }
        func write(_ tables: [String], _ location: Int) throws -> String {
            let file = try nodes[location].folder.write(secret, to: "secret")
            chmod(file, 0o600)
            return try nodes[location].folder.write(
                """
                sumdb = []
                [cluster]
                listen = "127.0.0.1:\(ports[location])"
                secret_file = "\(file)"
                \(tables.joined())
                """, to: "c.toml")
        }
        let files = [try write(tables, 0), try write(tables, 1)]
        let first = try await nodes[0].start("--config", files[0]).process
        let second = try await nodes[1].start("--config", files[1]).process
        _ = try await first.waitForErrors(containing: " joined")
        _ = try write([tables[0]], 0)
        let reloaded = try await nodes[0].run("reload", "--config", files[0])
        #expect(reloaded.output == "applied: cluster.member\n", "\(reloaded)")
        _ = try await first.waitForErrors(containing: "its key is not in the member list")
        for process in [first, second] {
            process.signal(SIGTERM)
            _ = try await process.wait()
        }
    }

    private func certificate(_ name: String, days: Int, in folder: TemporaryDirectory) async throws {
        let made = try await TestProcess.run(
            "/usr/bin/openssl",
            [
                "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days",
                "\(days)", "-subj", "/CN=\(name)", "-keyout", folder.path + "/key", "-out",
                folder.path + "/certificate",
            ])
        #expect(made.status == 0, "\(made.errors)")
        chmod(folder.path + "/key", 0o600)
    }

    @Test func reloadsChangedCertificatesAndCredentialsUnlessInvalid() async throws {
        let node = try NodeProcess()
        let folder = node.folder
        try await certificate("one", days: 40, in: folder)
        let credentials = try folder.write("", to: "credentials")
        chmod(credentials, 0o600)
        let file = try folder.write(
            """
            [tls]
            certificate_file = "\(folder.path)/certificate"
            private_key_file = "\(folder.path)/key"
            [access]
            status = "viewer"
            credentials_file = "\(credentials)"
            """, to: "c.toml")
        let (process, url) = try await node.start("--config", file)
        func shown() async throws -> String {
            let result = try await TestProcess.run(
                "/usr/bin/curl", ["-skv", "-m", "20", "-u", "ci:x", url + "/api/v1/status"])
            return result.errors
        }
        #expect(try await shown().contains("CN=one"))

        // A key that is not the certificate's: nothing changes, and doctor sees what is served.
        let key = try folder.read("key")
        try await certificate("two", days: 5, in: folder)
        let newKey = try folder.read("key")
        _ = try folder.write(key, to: "key")
        _ = try await process.waitForErrors(containing: "failed to reload changed files")
        #expect(try await shown().contains("CN=one"))
        let doubt = try await node.run("doctor", "--offline", "--config", file)
        #expect(doubt.output.contains("cannot be used together"), "\(doubt.output)")
        #expect(doubt.output.contains("ok       TLS certificate"), "\(doubt.output)")

        _ = try folder.write(newKey, to: "key")
        _ = try await process.waitForErrors(containing: "reloaded changed files")
        #expect(try await shown().contains("CN=two"))
        let doctor = try await node.run("doctor", "--offline", "--config", file)
        #expect(doctor.output.contains("warning  TLS certificate  expires soon"), "\(doctor.output)")

        let token = try await node.run("token", "ci")
        _ = try folder.write(token.output, to: "credentials")
        _ = try await process.waitForErrors(containing: "files=\(credentials)")
        let secret = token.errors.trimmingCharacters(in: .whitespacesAndNewlines)
        let admitted = try await TestProcess.run(
            "/usr/bin/curl",
            ["-sk", "-o", "/dev/null", "-w", "%{http_code}", "-u", "ci:\(secret)", url + "/api/v1/status"])
        #expect(admitted.output == "200")
        process.signal(SIGTERM)
        #expect(try await process.wait().status == 0)
    }
}

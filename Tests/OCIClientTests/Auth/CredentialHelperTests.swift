import FeatureSettings
import Foundation
import OCIClient
import Routing
import Support
import Testing
import Upstream

@testable import ProxyTestSupport

/// The helpers are shell scripts on a PATH of the tests' own; it is the process's, so these run one by one.
@Suite(.serialized) struct CredentialHelperTests {
    private func withHelper<Value>(_ script: String, _ body: () async throws -> Value) async throws -> Value {
        let folder = TestNode.temporaryDirectory()
        defer { TestNode.remove(folder) }
        let file = "\(folder)/docker-credential-test"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        try "#!/bin/sh\n\(script)\n".write(toFile: file, atomically: false, encoding: .utf8)
        try FileManager.default.setAttributes([.posixPermissions: 0o700], ofItemAtPath: file)
        let path = ProcessInfo.processInfo.environment["PATH"] ?? "/usr/bin:/bin"
        setenv("PATH", "\(folder):\(path)", 1)
        defer { setenv("PATH", path, 1) }
        return try await body()
    }

    @Test func aHelperIsAskedForTheServersSecret() async throws {
        let script =
            #"read server; [ "$1" = get ] && printf '{"ServerURL":"%s","Username":"me","Secret":"s3"}' "$server""#
        let found = try await withHelper(script) {
            try await CredentialHelper(name: "test").credential(for: "quay.io")
        }
        #expect(found == .fixed(.basic(user: "me", password: "s3")))
    }

    @Test func helperWithoutCredentialIsNotAnError() async throws {
        let found = try await withHelper("echo credentials not found in native keychain; exit 1") {
            try await CredentialHelper(name: "test").credential(for: "quay.io")
        }
        #expect(found == nil)
    }

    @Test(arguments: [
        "exit 3", "echo nonsense", "exec yes", "exec sleep 600", "exec >&-; exec sleep 600",
        #"echo '{"Username":"s3"}'"#, "exec <&-; exit 7",
    ])
    func helperErrorDoesNotLeakSecret(script: String) async throws {
        let error = try await withHelper(script) {
            await #expect(throws: CredentialHelperError.self) {
                _ = try await CredentialHelper(name: "test", timeout: .seconds(2)).credential(for: "quay.io")
            }
        }
        #expect(error?.description.contains("s3") == false)
    }

    @Test func aHelperMayKeepAnIdentityToken() async throws {
        let found = try await withHelper(#"echo '{"Username":"<token>","Secret":"s3"}'"#) {
            try await CredentialHelper(name: "test").credential(for: "quay.io")
        }
        #expect(found == .identityToken("s3"))
    }

    @Test func usesFallbackCredentialWhenHelperIsEmptyOrFails() async throws {
        var content = RegistryServer.Content()
        content.authentication = .basic
        content.closed = ["team/app"]
        content.add(Array(#"{"schemaVersion":2,"layers":[]}"#.utf8), "team/app:latest")
        let blob = content.add(Array("{}".utf8), "team/app:blob")
        content.blobs["\(blob)"] = Array("{}".utf8)
        let login = UpstreamCredential.basic(user: "alice", password: "s3cret")
        let cached = #"echo '{"Username":"alice","Secret":"s3cret"}'"#
        for (script, other) in [
            ("echo credentials not found; exit 1", login), ("exit 3", login), (cached, .bearer(token: "old")),
        ] {
            try await withHelper(script) {
                try await RegistryServer.serving(content) { _, server in
                    let credential = RegistryCredential.stored(
                        name: "test", server: "x", otherwise: .fixed(other))
                    try await TestRegistryClient.running(
                        [server.url], registry: { $0.credential = credential }
                    ) {
                        node in
                        let found = try await node.head("team/app", as: .node)
                        #expect(found.access == .private)
                        #expect(try await node.blob("team/app", blob, as: .node).metadata.authenticated)
                    }
                }
            }
        }
    }

    @Test func brokenHelperDoesNotBlockPublicContent() async throws {
        var content = RegistryServer.Content()
        let blob = Array("open".utf8)
        content.blobs["\(Digest(of: blob))"] = blob
        try await RegistryServer.serving(content) { _, server in
            let helper = RegistryCredential.helper(name: "none-of-that-name", server: "x")
            try await TestRegistryClient.running([server.url], registry: { $0.credential = helper }) { node in
                let found = try await node.blob("app", Digest(of: blob), as: .node)
                #expect(found.bytes == blob)
            }
        }
    }

    @Test func aMissingHelperIsAnError() async {
        await #expect(throws: CredentialHelperError.self) {
            _ = try await CredentialHelper(name: "none-of-that-name").credential(for: "quay.io")
        }
    }

    @Test(arguments: ["", ".", "../x", "a/b", "a b", "a;b", String(repeating: "a", count: 65)])
    func rejectsPathAsHelperName(name: String) { #expect(!CredentialHelperName.isValid(name)) }
}

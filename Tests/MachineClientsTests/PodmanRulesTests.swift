import OCI
import Testing

@testable import MachineClients

struct PodmanRulesTests {
    private let registry = RegistryHost(trusted: "a.corp.example")

    private func settings(scope: String, type: String, locations: String) throws -> SignatureSettings {
        let policy = """
            {"default": [{"type": "insecureAcceptAnything"}],
             "transports": {"docker": {"\(scope)": [{"type": "\(type)"}]}, "docker-daemon": {"": []}}}
            """
        var settings = SignatureSettings()
        try settings.addPolicy(Array(policy.utf8), at: "policy.json")
        try settings.addLocations(locations, at: "default.yaml")
        return settings
    }

    @Test(arguments: [
        ("a.corp.example", "signedBy", "", false),
        ("a.corp.example/team/app:v1", "signedBy", "", false),
        ("*.example", "signedBy", "", false),
        ("", "signedBy", "", false),
        ("a.corp.example:5000", "signedBy", "", true),
        ("a.corp.example.org", "signedBy", "", true),
        ("a.corp.example", "reject", "", true),
        ("a.corp.example", "sigstoreSigned", "", false),
        ("a.corp.example", "sigstoreSigned", "default-docker:\n  use-sigstore-attachments: true", true),
        (
            "a.corp.example/team/app", "sigstoreSigned",
            "docker: {a.corp.example/team: {use-sigstore-attachments: yes}}", true
        ),
        (
            "a.corp.example", "sigstoreSigned",
            "docker: {a.corp.example/team: {use-sigstore-attachments: true}}", false
        ),
        ("b.example", "signedBy", "default-docker:\n  sigstore: file:///var/lib/containers/sigstore", true),
        ("b.example", "signedBy", "docker:\n  a.corp.example/team:\n    lookaside: https://s.example", false),
        ("b.example", "signedBy", "docker:\n  '*.corp.example':\n    sigstore: https://s.example", false),
        ("b.example", "signedBy", "docker:\n  a.corp.example:\n    lookaside-staging: file:///tmp", true),
        ("b.example", "signedBy", "# only a comment\n", true),
    ])
    func mirrorsOnlyIfSignaturesAreStillFound(
        scope: String, type: String, locations: String, isMirrored: Bool
    ) throws {
        let settings = try settings(scope: scope, type: type, locations: locations)
        #expect((settings.obstacle(for: registry) == nil) == isMirrored)
    }

    @Test func repeatsAttachmentsUnderTheMirrorsName() throws {
        let locations = """
            docker:
              "*.corp.example": {use-sigstore-attachments: true}
              a.corp.example/plain: {use-sigstore-attachments: false}
              b.example: {use-sigstore-attachments: true}
            """
        let entries = try settings(scope: "", type: "reject", locations: locations)
            .entries(for: registry, behind: Machine.socketMirror)
        #expect(
            entries == [
                #"  "127.0.0.1:4898/a.corp.example":"#, "    use-sigstore-attachments: true",
                #"  "127.0.0.1:4898/a.corp.example/plain":"#, "    use-sigstore-attachments: false",
            ])
    }

    @Test(arguments: [
        ("[[registry]]\nlocation = 'a.corp.example/'\nblocked = true", "own.conf blocks it"),
        ("[[registry]]\nprefix = '*.corp.example'\nBlocked = true", "own.conf blocks it"),
        ("[registries.block]\nregistries = ['a.corp.example']", "own.conf blocks it"),
        (
            "registry = [{prefix = 'a.corp.example', location = 'b.example'}]",
            "own.conf gives it another location"
        ),
        (
            "[[registry]]\nprefix = '*.example'\nblocked = true\n[[registry]]\nlocation = 'a.corp.example'",
            nil
        ),
        ("[[registry]]\nlocation = 'a.corp.example/team'\nblocked = true", nil),
        ("[registries.insecure]\nregistries = ['a.corp.example']", nil),
    ])
    func blockedAndMovedRegistriesGetNoMirror(text: String, obstacle: String?) throws {
        let tables = try RegistryTable.all(in: text, at: "own.conf")
        #expect(RegistryTable.applying(to: registry, among: tables)?.obstacle == obstacle)
    }

    @Test func copyKeepsSettingsAndMirrors() throws {
        let text = """
            [[registry]]
            prefix = "*.corp.example"
            insecure = true
            [[registry.mirror]]
            location = "own.example/cache"
            pull-from-mirror = "digest-only"
            """
        var table = try #require(RegistryTable.all(in: text, at: "own.conf").first).copy(for: registry)
        table.prepend(Machine.socketMirror, for: registry)
        #expect(
            table.lines.dropFirst().joined(separator: "\n") == """
                [[registry]]
                prefix = "a.corp.example"
                location = "a.corp.example"
                insecure = true
                [[registry.mirror]]
                location = "127.0.0.1:4898/a.corp.example"
                insecure = true
                [[registry.mirror]]
                location = "own.example/cache"
                pull-from-mirror = "digest-only"
                """)
    }
}

import FeatureSettings
import Testing

@testable import GoGit
@testable import ProxyTestSupport

@Suite("Classifying git's failures")
struct GitFailureTests {
    private func kind(_ failure: GitFailure) -> String? { Mirror(reflecting: failure).children.first?.label }

    @Test(arguments: ["lib", "unreachable", "SSL_x", "gnutls_handshake", "unauthorized", "corrupt", "timed"])
    func classificationIgnoresRequestedName(name: String) throws {
        let remote = try GitRemote("https://git.corp.example/\(name)")
        for (text, expected) in [
            ("fatal: '/srv/git/\(name)' does not appear to be a git repository", "refused"),
            ("remote: Repository \(name) not found.\nfatal: repository '\(remote)/' not found", "refused"),
            ("fatal: unable to access '\(remote)/': The requested URL returned error: 403", "refused"),
            ("fatal: unable to access '\(remote)/': Couldn't connect to server", "unreachable"),
            ("ssh: connect to host git.corp.example port 22: Network is unreachable", "unreachable"),
            (" * [new branch] \(name) -> \(name)\nfatal: cannot lock ref 'refs/heads/\(name)'", "unable"),
        ] {
            #expect(kind(GitFailure.ofRemote(Array(text.utf8), remote)) == expected, "\(text)")
        }
    }

    @Test func fileNameDoesNotMarkCloneAsCorrupt() {
        for (text, expected) in [
            ("fatal: pathspec 'corrupt' did not match any files", "unable"),
            ("error: failed to encode 'a bad object.txt' from UTF-8 to X", "unable"),
            ("fatal: loose object 1234567 (stored in ./objects/12/34567) is corrupt", "damaged"),
        ] {
            #expect(kind(GitFailure.ofClone(Array(text.utf8))) == expected, "\(text)")
        }
    }

    @Test(arguments: [
        "HEAD", "--output=x", "1234567^{tree}", "1234567:go.mod", "abcdefg", "ABCDEF0", "123456",
    ])
    func passesOnlyHexadecimalRevisionsToGit(text: String) { #expect(GitObjectID(text.utf8) == nil) }
}

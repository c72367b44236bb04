import FeatureSettings
import Testing

@testable import GoGit
@testable import GoModule
@testable import ProxyTestSupport

@Suite("Where modules in git come from")
struct GitSourceTests {
    @Test(arguments: [
        ("https://git.corp.example/team/lib.git", "git.corp.example"),
        ("https://git.corp.example:8443/lib", "git.corp.example"),
        ("ssh://git@Git.corp.example:2222/team/lib.git", "git.corp.example"), ("file:///srv/git/lib", ""),
        ("http://git.corp.example/lib", nil), ("git@git.corp.example:team/lib", nil),
        ("ext::sh -c x", nil),
        ("--upload-pack=x", nil), ("ssh://-oProxyCommand=x/lib", nil), ("ssh://-o@host/lib", nil),
        ("https://user:secret@host/lib", nil), ("ssh://git@host:team/lib", nil), ("https:///lib", nil),
        ("https://host", nil), ("https://host/a b", nil), ("file://host/lib", nil), ("/srv/git/lib", nil),
    ])
    func acceptsOnlyUnambiguousHTTPSOrSSHOrFileRemotes(text: String, host: String?) {
        #expect((try? GitRemote(text))?.host == host)
    }

    @Test(arguments: [
        (
            "corp.example/*", "ssh://git@git.corp.example/{path}.git", "corp.example/lib/sub",
            "ssh://git@git.corp.example/lib.git", "sub"
        ),
        (
            "corp.example/*/*", "https://git.corp.example/{path}", "corp.example/team/lib/v2",
            "https://git.corp.example/team/lib", ""
        ),
        (
            "corp.example/mono", "https://git.corp.example/all/mono.git", "corp.example/mono/a/b",
            "https://git.corp.example/all/mono.git", "a/b"
        ),
        (
            "*.corp.example/*", "https://git.corp.example/{repository}/{name}", "go.corp.example/x",
            "https://git.corp.example/go.corp.example/x/x", ""
        ),
    ])
    func patternSelectsRepositoryPrefixOfModulePath(
        pattern: String, url: String, module: String, remote: String, folder: String
    ) throws {
        let source = try GitSource(modules: try ModulePatterns([pattern]), url: url)
        let path = try ModulePath(module)
        let location = try #require(try source.location(of: path))
        #expect(location.remote.text == remote)
        #expect(try RepositoryModule(path, in: location).folder == folder)
    }

    @Test func prependsConfiguredSubdirectoryToModuleDirectory() throws {
        let source = try GitSource(
            modules: try ModulePatterns(["corp.example/*"]), url: "https://h.example/{path}",
            folder: "go/modules")
        let path = try ModulePath("corp.example/lib/sub/v3")
        let module = try RepositoryModule(path, in: try #require(try source.location(of: path)))
        #expect(module.folder == "go/modules/sub")
        #expect(module.majorFolder == "go/modules/sub/v3")
    }

    @Test(
        arguments: [
            ([], nil, "", "modules"), (["re:corp.*"], nil, "", "modules"), (["*"], nil, "", "modules"),
            (["*.example"], nil, "", "modules"),
            (["corp.example"], "https://h.example/{path}", "", "modules"),
            (["corp.example/*"], "https://h.example/{team}", "", "url"),
            (["corp.example/*"], "http://h.example/{path}", "", "url"),
            (["corp.example/*"], nil, "../x", "folder"), (["corp.example/*"], nil, "/x", "folder"),
        ] as [([String], String?, String, String)])
    func rejectsInvalidConfigurationAndNamesKey(modules: [String], url: String?, folder: String, key: String)
        throws
    {
        let patterns = try ModulePatterns(modules)
        let error = #expect(throws: GitSourceError.self) {
            try GitSource(modules: patterns, url: url, folder: folder)
        }
        #expect(error?.key == key)
    }

    @Test func hostWildcardsRequireExplicitDomain() throws {
        _ = try GitSource(modules: try ModulePatterns(["*.corp.example/*", "corp.example"]))
    }

    @Test func discoversRepositoryFromGoImportPage() {
        let page = """
            <!DOCTYPE html><html><head><title>a < b</title>
            <!-- <meta name="go-import" content="commented git https://no.example/x"> -->
            <META content='corp.example/lib git https://git.corp.example/lib.git' name="go-import"/>
            <meta name="go-import" content="corp.example/sub git https://git.corp.example/a&amp;b go/sub">
            <meta name=other content="corp.example/lib git https://no.example/x">
            </head><body><meta name="go-import" content="late git https://no.example/x"></body></html>
            """
        #expect(
            GoImportTag.tags(in: Array(page.utf8)) == [
                GoImportTag(
                    prefix: "corp.example/lib", system: "git", url: "https://git.corp.example/lib.git",
                    folder: ""),
                GoImportTag(
                    prefix: "corp.example/sub", system: "git", url: "https://git.corp.example/a&b",
                    folder: "go/sub"),
            ])
    }

    @Test func distinguishesUnreachableFromNotFoundAndRedactsPasswords() throws {
        let remote = try GitRemote("https://git.corp.example/lib")
        func failure(_ text: String) -> GitFailure { GitFailure.ofRemote(Array(text.utf8), remote) }
        guard case .unreachable = failure("fatal: unable to access 'https://x/': Could not resolve host: x")
        else {
            Issue.record("an unknown host is away")
            return
        }
        guard
            case .refused = failure(
                "remote: Repository not found.\nfatal: repository 'https://x/' not found\n")
        else {
            Issue.record("a repository that is not found is refused")
            return
        }
        guard case .unable(let reason) = failure("fatal: 'https://me:secret@x/lib' is odd\n") else {
            Issue.record("what is not known is no answer of the host")
            return
        }
        #expect(!reason.contains("secret"))
    }
}

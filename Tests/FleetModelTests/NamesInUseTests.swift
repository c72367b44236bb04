import OCI
import Support
import Testing

@testable import FleetModel

@Suite struct NamesInUseTests {
    @Test func wildcardResolvesToAccessCheckedRepositories() throws {
        let repositories = try ["app", "app-private"].map {
            try Repository(RegistryHost("site"), RepositoryName($0))
        }
        #expect(
            NamesInUse(["site/app*"]).patterns(in: repositories).map(\.1) == [["site/app:*", "site/app@*"]])
        #expect(NamesInUse(["site/*"]).patterns(in: repositories).map(\.0) == repositories)
        #expect(NamesInUse(["*", "site/a*", "site/ap?:1"]).patterns(in: repositories).isEmpty)
    }

    @Test func widensOnlyTheLargestRepositoriesUntilTheListFits() {
        let names = [("a", 2), ("b", 2000), ("c", 1), ("d", 1500)].flatMap { name, tags in
            (0..<tags).map { "site/\(name):\($0)" }
        }
        #expect(NamesInUse(names).patterns == ["site/a:0", "site/a:1", "site/b*", "site/c:0", "site/d*"])
    }

    @Test(.timeLimit(.minutes(1))) func widensTenThousandRepositoriesQuickly() {
        let names = (0..<10_000).map { "site/app\($0):1" } + ["other/app:1"]
        #expect(NamesInUse(names).patterns == ["other/app*", "site/*"])
    }

    @Test(arguments: [0, 10, 150, 1000])
    func longListFitsReportAndMatchesEveryName(repositories: Int) throws {
        let names = (0..<repositories).flatMap { number -> [String] in
            let digest = Digest(of: "\(number)".utf8)
            return [":1", "@\(digest)"].map { "hq.example:4890/\(digest.hex.prefix(8))\($0)" }
        }
        let list = NamesInUse(names)
        let patterns = list.patterns.map { TextPattern($0) }
        #expect(names.allSatisfy { name in patterns.contains { $0.matches(name) } })
        #expect((patterns.count == names.count) == (repositories <= 10))
        #expect(patterns.contains { $0.matches("hq.example:4890/other:1") } == (repositories == 1000))

        var writer = WireWriter()
        list.write(to: &writer)
        #expect(writer.count <= SignedReport.byteLimit / 2)
        var reader = WireReader(writer.bytes)
        #expect(try NamesInUse(from: &reader) == list)
    }
}

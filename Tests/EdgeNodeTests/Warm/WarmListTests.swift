import GoModule
import OCI
import Prefetch
import Support
import Testing

@Suite("The list of files to warm")
struct WarmListTests {
    static let hash = "h1:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU="

    @Test func listsEachGoSumEntryOnce() throws {
        let text = """
            example.com/a v1.0.0 \(Self.hash)
            example.com/a v1.0.0/go.mod \(Self.hash)
            example.com/B v0.1.0/go.mod \(Self.hash)
            example.com/a v1.0.0 \(Self.hash)
            """
        var list = WarmList()
        list.add(try GoSum(parsing: text))
        #expect(
            list.items.map(\.target) == [
                "/example.com/a/@v/v1.0.0.info", "/example.com/a/@v/v1.0.0.mod",
                "/example.com/a/@v/v1.0.0.zip",
                "/example.com/!b/@v/v0.1.0.mod",
            ])
    }

    @Test func appliesReplacementsToGoModRequirements() throws {
        let text = """
            module example.com/main
            go 1.26
            require (
                example.com/a v1.0.0
                example.com/b v1.2.0 // indirect
                example.com/c v1.3.0
                example.com/d v1.4.0
            )
            replace example.com/b => example.com/fork v1.2.1
            replace example.com/c v1.3.0 => ../c
            replace example.com/d => example.com/wrong v1.0.0
            replace example.com/d v1.4.0 => example.com/right v1.0.0
            """
        var list = WarmList()
        list.add(try GoModFile(parsing: text))
        #expect(
            Self.zips(list) == [
                "example.com/a@v1.0.0.zip", "example.com/fork@v1.2.1.zip", "example.com/right@v1.0.0.zip",
            ])
    }

    @Test func skipsReplacedAndExcludedTransitiveRequirements() throws {
        let main = """
            module example.com/main
            go 1.26
            require example.com/a v1.0.0
            require example.com/api v0.0.0 // indirect
            replace example.com/api => example.com/api v0.31.0
            replace example.com/staged => ./staged
            exclude example.com/withdrawn v1.9.0
            """
        let requires = """
            module example.com/a
            go 1.26
            require example.com/api v0.0.0
            require example.com/staged v0.0.0
            require example.com/other v1.0.0
            require example.com/withdrawn v1.9.0
            """
        var list = WarmList()
        list.add(try GoModFile(parsing: main))
        list.addGraph(
            of: try GoModFile(parsing: requires), try Self.module("example.com/a"), whole: false, root: 0)
        #expect(
            Set(list.items.map(\.description).filter { $0.hasSuffix(".mod") }) == [
                "example.com/a@v1.0.0.mod", "example.com/api@v0.31.0.mod", "example.com/other@v1.0.0.mod",
            ])
    }

    private static func zips(_ list: WarmList) -> [String] {
        list.items.map(\.description).filter { $0.hasSuffix(".zip") }
    }

    @Test func selectsHighestVersionInUnprunedGraph() throws {
        let main = "module m.test\ngo 1.16\nrequire (\n\texample.com/a v1.0.0\n\texample.com/b v1.0.0\n)\n"
        let (a, b) = (try Self.module("example.com/a"), try Self.module("example.com/b"))
        let requires = try GoModFile(
            parsing: "module example.com/a\nrequire (\n\texample.com/b v1.1.0\n\texample.com/c v1.0.0\n)\n")
        let leaf = try GoModFile(parsing: "module example.com/b\n")
        func settled(_ sums: String) throws -> [String] {
            var list = WarmList()
            list.add(
                try GoModFile(parsing: main), sums: sums.isEmpty ? [] : [try GoSum(parsing: sums)])
            list.addGraph(of: requires, a, whole: true, root: 0)
            list.addGraph(of: leaf, b, whole: true, root: 0)
            list.addSelectedZips()
            return Self.zips(list)
        }
        #expect(
            try settled("") == [
                "example.com/a@v1.0.0.zip", "example.com/b@v1.1.0.zip", "example.com/c@v1.0.0.zip",
            ])
        let sums =
            "example.com/a v1.0.0 \(Self.hash)\nexample.com/b v0.9.0 \(Self.hash)\n"
            + "example.com/b v1.1.0 \(Self.hash)\n"
        #expect(try settled(sums) == ["example.com/a@v1.0.0.zip", "example.com/b@v1.1.0.zip"])
    }

    @Test func includesTransitiveRequirementsOfUntidiedModule() throws {
        func settled(_ more: String) throws -> [String] {
            var list = WarmList()
            list.add(
                try GoModFile(parsing: "module m.test\ngo 1.19\nrequire example.com/a v1.0.0\n\(more)"))
            let requires = "require (\n\texample.com/leaf v1.2.0\n\tm.test v1.0.0\n)\n"
            list.addGraph(
                of: try GoModFile(parsing: "module example.com/a\ngo 1.19\n\(requires)"),
                try Self.module("example.com/a"), whole: false, root: 0)
            list.addSelectedZips()
            return Self.zips(list)
        }
        #expect(try settled("") == ["example.com/a@v1.0.0.zip", "example.com/leaf@v1.2.0.zip"])
        #expect(
            try settled("require example.com/b v1.0.0 // indirect\n")
                == ["example.com/a@v1.0.0.zip", "example.com/b@v1.0.0.zip"])
    }

    private static func module(_ path: String) throws -> ModuleIdentity {
        ModuleIdentity(path: try ModulePath(path), version: try ModuleVersion("v1.0.0"))
    }

    @Test func includesRequirementsOfNamedModuleAndToolchain() throws {
        var list = WarmList()
        let tool = try Self.module("example.com/tool")
        list.add(named: tool)
        let file = try GoModFile(
            parsing: "module example.com/tool\ngo 1.22.3\nrequire example.com/a v1.0.0 // indirect\n")
        list.addGraph(of: file, tool, whole: false, root: 0)
        #expect(Self.zips(list) == ["example.com/tool@v1.0.0.zip", "example.com/a@v1.0.0.zip"])
        #expect(list.missingToolchains == ["go1.22.3"])
        list.includeToolchains(for: [try #require(Platform(parsing: "linux/arm64"))])
        #expect(list.missingToolchains.isEmpty)
        #expect(Self.zips(list).last == "golang.org/toolchain@v0.0.1-go1.22.3.linux-arm64.zip")
    }

    @Test func includesWorkspaceRequirementsAndPrefersItsReplacements() throws {
        let server = """
            module m.test/server
            require (
                m.test/client v0.0.0
                example.com/a v1.0.0
            )
            replace example.com/a => ../a
            """
        let client = "module m.test/client\nrequire example.com/b v1.0.0\n"
        let work = "use ./server ./client\nreplace example.com/a => example.com/fork v1.1.0\n"
        var list = WarmList()
        list.add(
            [try GoModFile(parsing: server), try GoModFile(parsing: client)], of: try GoModFile(parsing: work)
        )
        list.addSelectedZips()
        #expect(Self.zips(list) == ["example.com/fork@v1.1.0.zip", "example.com/b@v1.0.0.zip"])
    }

    @Test func followsWholeGraphBelowUnprunedModule() throws {
        func parse(_ go: String, _ module: String) throws -> GoModFile {
            try GoModFile(parsing: "module m\n\(go)\nrequire \(module) v1.0.0\n")
        }
        /// Whether what it requires is followed; the `go.mod` files of that are wanted in any case.
        func follows(_ file: GoModFile, whole: Bool) throws -> Bool {
            var list = WarmList()
            list.add(try GoModFile(parsing: "module m\ngo 1.26\n"))
            list.addGraph(of: file, try Self.module("m.test/m"), whole: whole, root: 0)
            #expect(list.items.map(\.target) == ["/example.com/a/@v/v1.0.0.mod"])
            return list.items.contains { if case .graph = $0 { true } else { false } }
        }
        #expect(try !follows(parse("go 1.17", "example.com/a"), whole: false))
        #expect(try follows(parse("go 1.17", "example.com/a"), whole: true))
        #expect(try follows(parse("go 1.16", "example.com/a"), whole: false))
        #expect(try follows(parse("", "example.com/a"), whole: false))
        #expect(try !follows(parse("go 2.0", "example.com/a"), whole: false))

        var list = WarmList()
        list.add(try parse("go 1.26", "example.com/a"))
        let module = try #require(
            list.items.compactMap { item in
                if case .graph(let module, let whole, _) = item, !whole { module } else { nil }
            }.first)
        #expect("\(module)" == "example.com/a@v1.0.0")
        #expect(
            list.items.map(\.target).sorted() == [
                "/example.com/a/@v/list", "/example.com/a/@v/v1.0.0.info", "/example.com/a/@v/v1.0.0.mod",
                "/example.com/a/@v/v1.0.0.zip",
            ])
    }

    @Test(arguments: [
        ("example.com/a@v1.0.0", ["/example.com/a/@v/v1.0.0.info"]),
        ("example.com/A", ["/example.com/!a/@latest"]),
        ("example.com/a@latest", ["/example.com/a/@latest"]),
        ("example.com/a@main", ["/example.com/a/@v/main.info"]),
    ])
    func acceptsModulesWithOptionalVersionOrQuery(text: String, targets: [String]) throws {
        var list = WarmList()
        try list.add(parsing: text)
        #expect(list.items.map(\.target) == targets)
    }

    @Test(arguments: ["", "@v1.0.0", "a b@v1.0.0", "example.com/a@", "../x@v1.0.0"])
    func rejectsInvalidModuleNames(text: String) throws {
        var list = WarmList()
        let failure = try #require(throws: CommandFailure.self) { try list.add(parsing: text) }
        #expect(failure.status == .usage)
        #expect(failure.message.contains("module@version"))
        #expect(list.items.isEmpty)
    }
}

extension WarmList.Item {
    fileprivate var target: String { "/" + request.path }
}

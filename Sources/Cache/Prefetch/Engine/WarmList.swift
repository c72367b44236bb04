import GoModule
import OCI
import Support

/// The module files that the go command will request: those of each program's build list, and the `go.mod`
/// files of its module graph (https://go.dev/ref/mod, "Minimal version selection").
package struct WarmList: Sendable, Equatable {
    package typealias File = ModuleFile.Kind

    /// A request for one file, or for the version that a name resolves to.
    package enum Item: Sendable, Hashable, CustomStringConvertible {
        case file(ModuleIdentity, File)
        /// A `go.mod` whose requirements are loaded too, as in the go command's module graph: always if
        /// `whole` is set, and otherwise only if its language version is older than 1.17
        /// (https://go.dev/ref/mod, "Module graph pruning").
        case graph(ModuleIdentity, whole: Bool, root: Int)
        /// A named module, or a package whose module is a prefix of the path. A nil query means the latest
        /// version.
        case named(ModulePath, VersionQuery?)
        /// The module's version list and the retractions of its latest version. A failure to fetch them is
        /// not an error.
        case news(ModulePath)
        /// A module's record in a checksum database.
        case sum(ModuleIdentity, database: String)

        package var request: GoRequest {
            switch self {
            case .file(let module, .info):
                .info(module.path, VersionQuery(module.version).asked(of: module.path))
            case .file(let module, .mod), .graph(let module, _, _): .mod(module.path, module.version)
            case .file(let module, .zip): .zip(module.path, module.version)
            case .named(let path, let query?): .info(path, query.asked(of: path))
            case .named(let path, nil): .latest(path)
            case .news(let path): .list(path)
            case .sum(let module, let database): .sumDB(name: database, .lookup(module))
            }
        }

        var path: ModulePath {
            switch self {
            case .file(let module, _), .graph(let module, _, _), .sum(let module, _): module.path
            case .named(let path, _), .news(let path): path
            }
        }

        package var description: String {
            switch self {
            case .file(let module, let file): "\(module).\(file.rawValue)"
            case .graph(let module, _, _): Item.file(module, .mod).description
            case .named(let path, let query): "\(path)@\(query?.text ?? "latest")"
            case .news(let path): "\(path)@list"
            case .sum(let module, let database): "the checksum of \(module) in \(database)"
            }
        }
    }

    /// The module graph state of one program.
    private struct Root {
        var replacements: [[GoModFile.Replacement]] = []
        /// The modules that are part of the program itself and are not fetched.
        var own: Set<String> = []
        var excluded: Set<ModuleIdentity> = []
        /// The highest version of each module required anywhere in the graph, or nil if the program lists all
        /// of its requirements.
        var selected: [ModulePath: ModuleVersion]?
        /// For an untidied program, which does not list its indirect requirements: the highest versions that
        /// it and the modules of its graph require. Nil for a tidy program.
        var untidied: [ModulePath: ModuleVersion]?
        /// The modules whose zips the program's `go.sum` lists, or nil if it has no `go.sum`. The other
        /// modules of the graph provide no packages.
        var used: Set<ModulePath>?
        /// The module that the user named, whose requirements are the program's.
        var main: ModuleIdentity?

        /// Returns the module to fetch for a requirement, or nil if it is part of the program, is replaced by
        /// a directory, or is excluded.
        func source(of path: ModulePath, _ query: VersionQuery) -> (path: ModulePath, query: VersionQuery)? {
            guard !own.contains(path.text), !excludes(path, query) else { return nil }
            switch replacements.lazy.compactMap({ $0.target(of: path, query) }).first {
            case .directory: return nil
            case .module(let path, let query): return (path, query)
            case nil: return (path, query)
            }
        }

        func excludes(_ path: ModulePath, _ query: VersionQuery) -> Bool {
            query.version.map { excluded.contains(ModuleIdentity(path: path, version: $0)) } ?? false
        }
    }

    /// The pending items, without duplicates, in the order in which they were added.
    package private(set) var items: [Item] = []
    private var seen: Set<Item> = []
    private var roots: [Root] = []
    /// Modules whose zips are wanted.
    package private(set) var modules: Set<ModuleIdentity> = []
    /// The modules that the user has named.
    private var named: Set<ModulePath> = []
    /// The toolchains that the programs and the named modules require, such as `go1.27.1`.
    private var toolchains: Set<String> = []
    /// The platforms for which those are fetched.
    private var toolchainPlatforms: [Platform] = []
    private let omits: @Sendable (ModulePath) -> Bool

    /// - Parameter omits: returns whether to leave out a module that a file lists or another module requires.
    package init(omits: @escaping @Sendable (ModulePath) -> Bool = { _ in false }) { self.omits = omits }

    private mutating func add(_ item: Item) {
        guard named.contains(item.path) || !omits(item.path), seen.insert(item).inserted else { return }
        items.append(item)
        if case .file(let module, .zip) = item { modules.insert(module) }
    }

    /// Removes and returns the pending items. They are remembered and never added again.
    mutating func removeItems() -> [Item] {
        defer { items = [] }
        return items
    }

    /// Adds all files of one version.
    private mutating func add(_ module: ModuleIdentity) {
        for file in File.allCases { add(.file(module, file)) }
    }

    /// Adds the entries of a `go.sum`: whole modules, and only the `go.mod` of those that only the graph
    /// needs.
    package mutating func add(_ sums: GoSum) {
        let whole = Set(sums.modulesWithZips)
        for module in sums.modules {
            if whole.contains(module) { add(module) } else { add(.file(module, .mod)) }
        }
    }

    /// Adds the requirements of a program's `go.mod` with replacements applied, and the `go.mod` files of its
    /// module graph.
    /// - Parameter sums: the `go.sum` next to it, which is used in tidying the program.
    package mutating func add(_ file: GoModFile, sums: [GoSum] = []) {
        add([file], Root(replacements: [file.replacements]), sums)
        requireToolchain(of: file)
    }

    /// Like `add(_:)`, for the modules of a `go.work`. Requirements among them are not fetched, and the
    /// workspace's replacements take precedence.
    package mutating func add(_ modules: [GoModFile], of workspace: GoModFile, sums: [GoSum] = []) {
        add(
            modules,
            Root(
                replacements: [workspace.replacements, modules.flatMap(\.replacements)],
                own: Set(modules.compactMap(\.module))), sums)
        for file in [workspace] + modules { requireToolchain(of: file) }
    }

    private mutating func add(_ files: [GoModFile], _ root: Root, _ sums: [GoSum]) {
        var root = root
        root.excluded = Set(files.flatMap(\.exclusions))
        // Versions from before the last update may still be listed.
        var newest: [ModulePath: ModuleVersion] = [:]
        for module in sums.flatMap(\.modulesWithZips) {
            newest[module.path] = max(newest[module.path] ?? module.version, module.version)
        }
        for (path, version) in newest.sorted(by: { $0.key < $1.key }) {
            add(ModuleIdentity(path: path, version: version))
        }
        for module in sums.flatMap(\.modules) { add(.file(module, .mod)) }
        if !newest.isEmpty { root.used = Set(newest.keys) }
        let prunes = files.allSatisfy(\.prunesGraph)
        if !prunes || files.count > 1 { root.selected = [:] }
        // Tidying creates the go.sum and the indirect requirements, so a program with neither is untidied.
        if files.count == 1, prunes, sums.isEmpty, !files[0].requirements.contains(where: \.isIndirect) {
            root.untidied = [:]
            if let module = files[0].module { root.own.insert(module) }
        }
        roots.append(root)
        if let file = files.first { noteUntidied(file, of: roots.count - 1) }
        for file in files {
            for requirement in file.requirements {
                require(requirement, of: roots.count - 1, whole: !prunes)
                if !requirement.isIndirect { add(.news(requirement.path)) }
            }
        }
    }

    private mutating func noteUntidied(_ file: GoModFile, of index: Int) {
        guard roots[index].untidied != nil else { return }
        for requirement in file.requirements where !roots[index].own.contains(requirement.path.text) {
            guard let version = requirement.version.version,
                !roots[index].excludes(requirement.path, requirement.version)
            else { continue }
            let known = roots[index].untidied?[requirement.path]
            roots[index].untidied?[requirement.path] = max(known ?? version, version)
        }
    }

    /// Extends the graph with the requirements in the fetched `go.mod` of a `.graph` item.
    package mutating func addGraph(of file: GoModFile, _ module: ModuleIdentity, whole: Bool, root: Int) {
        if roots[root].main == module {
            requireToolchain(of: file)
            if !file.prunesGraph { roots[root].selected = [:] }
            for requirement in file.requirements { require(requirement, of: root, whole: !file.prunesGraph) }
            return
        }
        noteUntidied(file, of: root)
        guard whole || !file.prunesGraph else {
            // These modules are in the build list, but their own requirements are pruned.
            for requirement in file.requirements {
                guard let source = roots[root].source(of: requirement.path, requirement.version),
                    let version = source.query.version
                else { continue }
                add(.file(ModuleIdentity(path: source.path, version: version), .mod))
            }
            return
        }
        for requirement in file.requirements { require(requirement, of: root, whole: true, isDirect: false) }
    }

    /// - Parameter isDirect: whether the program itself has this requirement.
    private mutating func require(
        _ requirement: GoModFile.Requirement, of index: Int, whole: Bool, isDirect: Bool = true
    ) {
        let (path, query) = (requirement.path, requirement.version)
        guard let source = roots[index].source(of: path, query) else { return }
        guard let fetched = source.query.version else {
            if isDirect || source != (path, query) { add(.named(source.path, source.query)) }
            return
        }
        add(.graph(ModuleIdentity(path: source.path, version: fetched), whole: whole, root: index))
        guard let version = query.version else { return }
        if let last = roots[index].selected?[path], version <= last { return }
        if roots[index].selected != nil {
            roots[index].selected?[path] = version
        } else if isDirect {
            select(ModuleIdentity(path: path, version: version), of: index)
        }
    }

    /// Adds the zips of the selected versions. Call it once no `.graph` item is in flight.
    package mutating func addSelectedZips() {
        for index in roots.indices {
            for (path, version) in (roots[index].selected ?? roots[index].untidied ?? [:]).sorted(by: {
                $0.key < $1.key
            }) {
                select(ModuleIdentity(path: path, version: version), of: index, among: roots[index].used)
            }
        }
    }

    private mutating func select(
        _ module: ModuleIdentity, of index: Int, among used: Set<ModulePath>? = nil
    ) {
        guard let source = roots[index].source(of: module.path, VersionQuery(module.version)),
            let version = source.query.version
        else { return }
        let module = ModuleIdentity(path: source.path, version: version)
        guard used?.contains(module.path) ?? true else { return }
        add(.file(module, .info))
        add(.file(module, .zip))
    }

    // MARK: names

    /// Adds `module@version`, `module@query` (a branch or `latest`), or `module` alone for its latest
    /// version. A package path may replace the module path, as with `go install`.
    /// - Throws: `CommandFailure.usage` naming the invalid part.
    package mutating func add(parsing text: String) throws(CommandFailure) {
        do {
            let at = text.lastIndex(of: "@")
            let path = try ModulePath(String(text[..<(at ?? text.endIndex)]))
            let query = at.map { String(text[text.index(after: $0)...]) } ?? "latest"
            named.insert(path)
            add(.named(path, query == "latest" ? nil : try VersionQuery(query)))
        } catch {
            throw CommandFailure(
                .usage, "\(error); expected module@version, such as golang.org/x/net@v0.34.0")
        }
    }

    /// Adds a named module whose version has been resolved, with everything needed to build it.
    package mutating func add(named module: ModuleIdentity) {
        named.insert(module.path)
        roots.append(Root(main: module))
        add(.file(module, .info))
        add(.graph(module, whole: false, root: roots.count - 1))
        add(.file(module, .zip))
        add(.news(module.path))
    }

    // MARK: toolchains

    /// Adds the required toolchains for these platforms, including those of named modules, which are known later.
    package mutating func includeToolchains(for platforms: [Platform]) {
        toolchainPlatforms = platforms
        for name in toolchains.sorted() { addToolchain(name) }
    }

    /// The required toolchains that the list has for no platform, as far as they are known.
    package var missingToolchains: [String] {
        let versions = modules.filter { $0.path == .toolchain }.map { "\($0.version)" }
        // An older go command cannot download a toolchain.
        return toolchains.subtracting(["go1.21.0"]).sorted().filter { name in
            !versions.contains { $0.hasPrefix("v0.0.1-\(name).") }
        }
    }

    private mutating func requireToolchain(of file: GoModFile) {
        if let name = file.toolchainName, toolchains.insert(name).inserted { addToolchain(name) }
    }

    private mutating func addToolchain(_ name: String) {
        for platform in toolchainPlatforms {
            guard let version = try? ModuleVersion("v0.0.1-\(name).\(platform.os)-\(platform.architecture)")
            else { continue }
            add(ModuleIdentity(path: .toolchain, version: version))
        }
    }

    /// Adds a checksum database lookup for every module whose zip is wanted.
    mutating func addSums(in database: String) {
        for module in modules.sorted() { add(.sum(module, database: database)) }
    }

    package static func == (left: WarmList, right: WarmList) -> Bool { left.items == right.items }
}

extension GoModFile {
    /// Whether the file's own requirements suffice to build the module. Since language version 1.17 it lists
    /// all of them.
    var prunesGraph: Bool { isAtLeast(minor: 17) }

    private func isAtLeast(minor: Int) -> Bool {
        let parts = (goVersion ?? "").split(separator: ".").prefix(2).map { Int($0) ?? 0 }
        return parts.count == 2 && (parts[0], parts[1]) >= (1, minor)
    }

    /// The toolchain that the go command switches to, or nil if any will do (https://go.dev/doc/toolchain).
    var toolchainName: String? {
        if let toolchain, toolchain != "default" { return toolchain }
        guard let goVersion, isAtLeast(minor: 21) else { return nil }
        return "go\(goVersion)" + (goVersion.split(separator: ".").count == 2 ? ".0" : "")
    }
}

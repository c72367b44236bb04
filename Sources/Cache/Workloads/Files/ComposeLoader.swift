import Glibc
import Support

/// Merges the files of a compose project into its services, and follows `include` and `extends`. Blocks.
struct ComposeLoader {
    typealias Field = ComposeService.Field
    typealias Problem = WorkloadFile.Problem
    typealias Services = [String: ComposeService]

    /// Files and services that refer to each other in a cycle reach this depth.
    private static let depthLimit = 32
    /// Files can include the same file several times, on each level.
    private static let documentLimit = 2000

    /// The problems and the images outside of services.
    var findings = WorkloadFile.Findings()
    /// The documents of each file that has been read, by its path.
    private var parsed: [String: [YAMLNode]]
    private var documentCount = 0

    /// - Parameter roots: the documents of the file at `path`, which may be standard input.
    init(_ roots: [YAMLNode], at path: String) { parsed = [path: roots] }

    /// Returns the services of files that are merged in order.
    /// - Parameter directory: the project's directory, in which the files' relative paths begin.
    mutating func services(of paths: [String], in directory: String, _ variables: Variables, depth: Int = 0)
        throws(CommandFailure) -> Services
    {
        var merged: Services = [:]
        for path in paths {
            for root in try documents(of: path, in: directory, variables) {
                var services = definitions(in: root)
                for entry in root["include"]?.items ?? [] {
                    let included = attempt { loader throws in try loader.included(by: entry, depth: depth) }
                    services.merge(included ?? [:]) { $0.applied(to: $1) }
                }
                if root["services"]?.node.discardsEarlierValue == true { merged = [:] }
                for (name, definition) in services {
                    let service = attempt { loader throws in try loader.extended(definition, among: services)
                    }
                    merged[name] = service.map { merged[name].map($0.applied) ?? $0 }
                }
                for (key, value) in root.node.mergedEntries where !["services", "include"].contains(key) {
                    findings.addInferredImages(in: root.with(value), key: key)
                }
            }
        }
        return merged
    }

    /// Adds the variables of the named files, or else those of the directory's `.env`. After a failure, the images
    /// that need no variable are still known.
    mutating func adding(environmentFiles paths: [String]?, in directory: String, to variables: Variables)
        -> Variables
    {
        var result = variables
        do throws(CommandFailure) {
            let standard = Self.path(".env", in: directory)
            // Compose ignores a directory, such as a virtual environment of Python.
            let type = paths == nil ? try UserFile.type(of: standard) : nil
            let hasStandard = type != nil && type != S_IFDIR
            try result.read(environmentFiles: paths ?? (hasStandard ? [standard] : []))
        } catch {
            findings.failures.append(error)
            result = variables
            result.isComplete = false
        }
        return result
    }

    mutating func documents(of path: String, in directory: String, _ variables: Variables)
        throws(CommandFailure) -> [Field]
    {
        if parsed[path] == nil {
            parsed[path] = try YAMLNode.documents(of: UserFile.text(of: path), named: path)
        }
        return parsed[path, default: []].map {
            Field(node: $0, file: path, variables: variables, directory: directory)
        }
    }

    /// Records a failure, so that the other services are still read.
    private mutating func attempt<Value>(_ body: (inout ComposeLoader) throws -> Value) -> Value? {
        do { return try body(&self) } catch let problem as Problem {
            findings.problems.append(problem)
        } catch {
            findings.failures.append(error as? CommandFailure ?? CommandFailure(.badData, "\(error)"))
        }
        return nil
    }

    private mutating func definitions(in root: Field) -> Services {
        guard let section = root["services"], !section.node.isReset else { return [:] }
        let entries = section.node.mergedEntries
        for node in [root.node, section.node] + entries.map(\.value) {
            guard let (key, value) = node.duplicateEntry else { continue }
            findings.problems.append(root.with(value).problem("\(key) is defined twice; remove one"))
        }
        return Dictionary(entries.map { ($0.key, ComposeService(section.with($0.value))) }) { first, _ in
            first
        }
    }

    private mutating func included(by entry: Field, depth: Int) throws -> Services {
        let paths = try (entry.node.mapping == nil ? entry : entry["path"])?.items.map(Self.path) ?? []
        guard let first = paths.first else { throw entry.problem("include needs the path of a compose file") }
        documentCount += paths.count
        guard depth < Self.depthLimit, documentCount <= Self.documentLimit else {
            throw entry.problem("the files include each other in a cycle, or too many others")
        }
        let directory = try entry["project_directory"].map(Self.path) ?? Self.directory(of: first)
        let environmentFiles = try entry["env_file"]?.items.map(Self.path)
        let variables = adding(
            environmentFiles: environmentFiles?.isEmpty == true ? nil : environmentFiles, in: directory,
            to: entry.variables)
        findings.parts += paths
        return try services(of: paths, in: directory, variables, depth: depth + 1)
    }

    /// Returns a service with the values of those that it extends.
    private mutating func extended(_ service: ComposeService, among services: Services, depth: Int = 0) throws
        -> ComposeService
    {
        var service = service
        guard let extends = service.fields.removeValue(forKey: "extends")?.last else { return service }
        guard depth < Self.depthLimit else { throw extends.problem("services extend each other in a cycle") }
        let name = try (extends["service"] ?? extends).text()
        var candidates = services
        if let path = try extends["file"].map(Self.path) {
            candidates = [:]
            for root in try documents(of: path, in: Self.directory(of: path), extends.variables) {
                candidates.merge(definitions(in: root)) { $1.applied(to: $0) }
            }
        }
        guard let base = candidates[name] else {
            throw extends.problem("cannot extend the service \(name), which the file does not define")
        }
        return service.applied(to: try extended(base, among: candidates, depth: depth + 1))
    }

    private static func path(_ field: Field) throws(Problem) -> String {
        let text = try field.text()
        guard !text.contains("://"), !text.hasPrefix("git@") else {
            throw field.problem(
                "a remote file is not fetched; render the project first: "
                    + "docker compose --profile '*' config | edgenode ... -")
        }
        return path(text, in: field.directory)
    }

    /// Like compose, this removes `..` without regard to symbolic links.
    static func path(_ path: String, in directory: String) -> String {
        let whole = path.hasPrefix("/") ? path : directory + "/" + path
        var parts: [Substring] = []
        for part in whole.split(separator: "/") where part != "." {
            if part == "..", parts.last ?? ".." != ".." { parts.removeLast() } else { parts.append(part) }
        }
        let joined = (whole.hasPrefix("/") ? "/" : "") + parts.joined(separator: "/")
        // A dash alone would be standard input.
        return joined.isEmpty || joined == "-" ? "./" + joined : joined
    }

    static func directory(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
    }
}

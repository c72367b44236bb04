import FoundationEssentials
import Support

/// Finds the images of a compose file as Docker Compose resolves them (docs/reference/prefetching.md, "Compose files").
///
/// A file is deployed either alone, with `-f`, or with the files that compose finds by itself. Both count.
struct ComposeProject {
    private static let standardNames = [
        "compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml",
    ]
    /// In the order of compose's preference.
    private static let overrideNames = [
        "compose.override.yml", "compose.override.yaml", "docker-compose.override.yml",
        "docker-compose.override.yaml",
    ]
    private static let sections: Set = [
        "include", "name", "version", "networks", "volumes", "configs", "secrets",
    ]

    private let path: String
    private let environment: Variables
    private var loader: ComposeLoader

    var findings: WorkloadFile.Findings { loader.findings }

    /// Returns whether a document is that of a compose file. Other tools have a list `include` too.
    static func recognizes(_ root: YAMLNode) -> Bool {
        guard root["kind"] == nil else { return false }
        return root[merged: "services"]?.mapping != nil
            || root["include"]?.sequence != nil
                && root.mergedEntries.allSatisfy {
                    sections.contains($0.key) || $0.key == "services" || $0.key.hasPrefix("x-")
                }
    }

    /// Reads the files that belong to the documents. Blocks.
    /// - Parameter path: the file that has the documents, or `-` for standard input.
    init(_ roots: [YAMLNode], at path: String, environment: [String: String]) {
        self.path = path
        self.environment = Variables(environment)
        loader = ComposeLoader(roots, at: path)
        let directory = ComposeLoader.directory(of: path)
        let variables = addingEnvironmentFiles(of: directory, to: self.environment)
        do {
            try addImages(of: [path], variables)
            try addDiscoveredProject(in: directory, variables)
        } catch { loader.findings.failures.append(error) }
    }

    /// Adds the images that `docker compose` runs without `-f`, if it would begin with this file or replace it.
    private mutating func addDiscoveredProject(in directory: String, _ variables: Variables)
        throws(CommandFailure)
    {
        let isStandard = Self.standardNames.contains(String(path.split(separator: "/").last ?? ""))
        if let list = variables.values["COMPOSE_FILE"], path != "-" {
            // The paths begin where compose is run.
            let start = environment.values["COMPOSE_FILE"] == nil ? directory : "."
            let paths = list.text.split(separator: variables["COMPOSE_PATH_SEPARATOR"] ?? ":").map {
                ComposeLoader.path(String($0), in: start)
            }
            let isHere = Self.absolute(start) == Self.absolute(directory)
            if let first = paths.first, isStandard && isHere || Self.absolute(first) == Self.absolute(path) {
                if let name = list.unset {
                    throw CommandFailure(.badData, "COMPOSE_FILE \(Variables.Failure(name: name).reason)")
                }
                let outer = isHere ? variables : addingEnvironmentFiles(of: start, to: environment)
                let merged = addingEnvironmentFiles(of: ComposeLoader.directory(of: first), to: outer)
                loader.findings.parts += paths.dropFirst()
                return try addImages(of: paths, merged)
            }
        }
        for name in Self.overrideNames where isStandard {
            let override = ComposeLoader.path(name, in: directory)
            guard try UserFile.exists(override) else { continue }
            loader.findings.parts.append(override)
            return try addImages(of: [path, override], variables)
        }
    }

    private mutating func addingEnvironmentFiles(of directory: String, to variables: Variables) -> Variables {
        let isDisabled = ["1", "t", "true"].contains(environment["COMPOSE_DISABLE_ENV_FILE"]?.lowercased())
        let named = environment["COMPOSE_ENV_FILES"]?.split(separator: ",").map {
            ComposeLoader.path(String($0), in: ".")
        }
        return loader.adding(environmentFiles: named ?? (isDisabled ? [] : nil), in: directory, to: variables)
    }

    private mutating func addImages(of paths: [String], _ variables: Variables) throws(CommandFailure) {
        let directory = ComposeLoader.directory(of: paths[0])
        var variables = variables
        if variables["COMPOSE_PROJECT_NAME"] == nil, variables.isComplete {
            variables.values["COMPOSE_PROJECT_NAME"] = try name(of: paths, in: directory, variables)
        }
        let services = try loader.services(of: paths, in: directory, variables)
        for (name, service) in services.sorted(by: { $0.key < $1.key }) {
            service.addImages(named: name, to: &loader.findings)
        }
    }

    /// Returns the project's name: the last `name` in its files, or else that of its directory.
    private mutating func name(of paths: [String], in directory: String, _ variables: Variables)
        throws(CommandFailure) -> Variables.Value?
    {
        var written = Variables.Value(text: String(Self.absolute(directory).split(separator: "/").last ?? ""))
        for path in paths {
            for root in try loader.documents(of: path, in: directory, variables) {
                guard let text = root["name"]?.node.scalar else { continue }
                written = (try? variables.substitute(text)) ?? Variables.Value(text: "")
            }
        }
        let name = written.text.lowercased().filter {
            $0.isASCII && ($0.isLetter || $0.isNumber || "_-".contains($0))
        }
        written.text = String(name.drop(while: "_-".contains))
        return written.text.isEmpty ? Variables.Value(text: "", unset: "COMPOSE_PROJECT_NAME") : written
    }

    private static func absolute(_ path: String) -> String {
        ComposeLoader.path(path, in: FileManager.default.currentDirectoryPath)
    }
}

import FoundationEssentials
import Glibc
import Support

/// Finds, reads and parses the configuration file.
package enum ConfigurationFile {
    /// The system-wide configuration file.
    package static let systemWide = "/etc/edgenode/cluster.toml"

    private static let systemWideData = "/var/lib/edgenode"

    /// Loads the file at `path`, else the file in `EDGENODE_CONFIG`, else the user's file, else the system-wide file,
    /// and then its drop-in files. Without any file, the defaults apply. The environment overrides the files,
    /// which override the distributed settings.
    /// - Throws: `ConfigurationError`, also if an explicitly named file does not exist.
    package static func load(
        _ path: String?, environment: [String: String] = ProcessInfo.processInfo.environment,
        sections: SectionList = .installed
    ) throws(ConfigurationError) -> (parsed: NodeConfiguration.Parsed, file: String?) {
        let texts = try read(path, environment)
        return (try texts.parse(sections: sections), texts.file)
    }

    private static func read(_ path: String?, _ environment: [String: String]) throws(ConfigurationError)
        -> ConfigurationTexts
    {
        guard let file = find(path, environment) else {
            return ConfigurationTexts(file: nil, main: "", dropIns: [], environment: environment)
        }
        let main = try text(of: file)
        var dropIns: [ConfigurationTexts.DropIn] = []
        for name in try dropInFiles(of: file) { dropIns.append(.init(file: name, text: try text(of: name))) }
        return ConfigurationTexts(
            file: file, main: main, dropIns: dropIns, environment: completing(environment, for: file))
    }

    /// Returns a configuration with only the data directory, which it finds even in files that are not valid.
    package static func salvage(
        _ path: String?, environment: [String: String] = ProcessInfo.processInfo.environment
    ) -> NodeConfiguration? {
        guard let file = find(path, environment), let main = try? text(of: file) else { return nil }
        let texts = [main] + ((try? dropInFiles(of: file)) ?? []).compactMap { try? text(of: $0) }
        let line = texts.compactMap { text -> String? in
            if let document = try? TOMLNode.parse(text) {
                guard case .string(let path)? = document.node(at: ["node", "data_dir"])?.value else {
                    return nil
                }
                return "data_dir = " + StringLiteral.quoted(path)
            }
            return text.split(whereSeparator: \.isNewline)
                .map { TextDecoding.trimmed($0).replacing("node.data_dir", with: "data_dir") }
                .last { $0.hasPrefix("data_dir") }
        }.last
        let variables = completing(environment, for: file).filter {
            !$0.key.hasPrefix(ConfigurationReader.prefix) || $0.key == "EDGENODE_NODE_DATA_DIR"
        }
        return try? NodeConfiguration.parse("[node]\n" + (line ?? ""), environment: variables).configuration
    }

    /// Returns nil unless the file is named cluster.toml, because a conf.d beside another file may be another program's.
    package static func dropInDirectory(of file: String) -> String? {
        let name = "cluster.toml"
        return file == name || file.hasSuffix("/" + name) ? file.dropLast(name.count) + "conf.d" : nil
    }

    package static func userFile(_ environment: [String: String] = ProcessInfo.processInfo.environment)
        -> String?
    {
        if let folder = environment["XDG_CONFIG_HOME"], folder.hasPrefix("/") {
            return folder + "/edgenode/cluster.toml"
        }
        return environment["HOME"].flatMap { $0.hasPrefix("/") ? $0 + "/.config/edgenode/cluster.toml" : nil }
    }

    private static func find(_ path: String?, _ environment: [String: String]) -> String? {
        path ?? environment["EDGENODE_CONFIG"].map { TextDecoding.word($0) }?.nilIfEmpty
            ?? [userFile(environment), systemWide].compactMap(\.self).first {
                FileManager.default.fileExists(atPath: $0)
            }
    }

    private static func text(of file: String) throws(ConfigurationError) -> String {
        do throws(TextFileError) { return try TextFile(file).text } catch {
            let location = error.line.map { ConfigurationIssue.Source.line($0) } ?? .document
            throw ConfigurationError(
                file: file, issues: [ConfigurationIssue(location, key: "", error.reason)])
        }
    }

    private static func dropInFiles(of file: String) throws(ConfigurationError) -> [String] {
        guard let folder = dropInDirectory(of: file), access(folder, F_OK) == 0 else { return [] }
        guard let names = try? FileManager.default.contentsOfDirectory(atPath: folder) else {
            throw ConfigurationError(
                file: folder,
                issues: [ConfigurationIssue(.document, key: "", "is not a directory that this user can read")]
            )
        }
        return names.filter { $0.hasSuffix(".toml") && !$0.hasPrefix(".") }.sorted().map { "\(folder)/\($0)" }
    }

    /// With the system-wide file, commands default to the service's data directory, unless this user has a node of their own.
    private static func completing(_ environment: [String: String], for file: String) -> [String: String] {
        guard file == systemWide, environment["STATE_DIRECTORY"] == nil, access(systemWideData, F_OK) == 0,
            DefaultDataDirectory.standard(environment).map({ access($0 + "/store", F_OK) != 0 }) ?? true
        else { return environment }
        return environment.merging(["STATE_DIRECTORY": systemWideData]) { $1 }
    }
}

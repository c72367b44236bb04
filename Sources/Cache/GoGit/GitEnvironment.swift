import FeatureSettings

/// The environment variables that git runs with.
///
/// A module's checksum must not depend on the machine, so commands that read content see no system or user
/// configuration, attributes or `GIT_*` variables. Filters such as git-lfs, `core.attributesFile` and `tar.*`
/// do not apply to them.
struct GitEnvironment: Sendable {
    /// Variables that select another repository, other objects or another meaning of paths. Other `GIT_*` variables reach
    /// commands that contact a server, because credential helpers read variables of any name.
    private static let redirections: Set = [
        "GIT_DIR", "GIT_COMMON_DIR", "GIT_WORK_TREE", "GIT_IMPLICIT_WORK_TREE", "GIT_INDEX_FILE",
        "GIT_OBJECT_DIRECTORY", "GIT_ALTERNATE_OBJECT_DIRECTORIES", "GIT_QUARANTINE_PATH", "GIT_NAMESPACE",
        "GIT_GRAFT_FILE", "GIT_SHALLOW_FILE", "GIT_REPLACE_REF_BASE", "GIT_PREFIX", "GIT_ATTR_SOURCE",
        "GIT_GLOB_PATHSPECS", "GIT_NOGLOB_PATHSPECS", "GIT_ICASE_PATHSPECS", "GIT_CURL_VERBOSE",
    ]

    private static let common = [
        "LC_ALL": "C", "GIT_TERMINAL_PROMPT": "0", "GCM_INTERACTIVE": "never", "GIT_OPTIONAL_LOCKS": "0",
        "GIT_NO_REPLACE_OBJECTS": "1", "GIT_LITERAL_PATHSPECS": "1", "GIT_NO_LAZY_FETCH": "1",
        // Older releases of git do not know GIT_NO_LAZY_FETCH.
        "GIT_ALLOW_PROTOCOL": "none",
    ]

    private let isolated: [String: String]
    private let user: [String: String]

    /// - Parameter inherited: the environment of this process.
    init(_ inherited: [String: String]) {
        // Traces would be mistaken for git's error messages.
        user = inherited.filter { !Self.redirections.contains($0.key) && !$0.key.hasPrefix("GIT_TRACE") }
            .merging(Self.common) { $1 }
        // Without HOME and XDG_CONFIG_HOME, git finds none of the user's files.
        isolated = inherited.filter { name, _ in
            name == "GIT_EXEC_PATH" || !name.hasPrefix("GIT_") && name != "HOME" && name != "XDG_CONFIG_HOME"
        }
        .merging(Self.common) { $1 }
        .merging(["GIT_CONFIG_NOSYSTEM": "1", "GIT_ATTR_NOSYSTEM": "1"]) { $1 }
    }

    /// - Parameter repository: the bare repository that the command works in, if any.
    func variables(for scope: GitCommand.Scope, repository: String?) -> [String: String] {
        var variables = scope == .content ? isolated : user
        variables["GIT_DIR"] = repository
        guard scope == .remote else { return variables }
        variables["GIT_ALLOW_PROTOCOL"] = GitRemote.Scheme.allCases.map(\.rawValue).joined(separator: ":")
        // Gives up on a server that has stopped sending.
        return variables.merging(["GIT_HTTP_LOW_SPEED_LIMIT": "1", "GIT_HTTP_LOW_SPEED_TIME": "60"]) {
            own, _ in
            own
        }
    }
}

import FeatureSettings

/// A git command line. All git commands are built here, so that git never interprets a name as syntax:
///
/// - revisions are object IDs, never branch, tag or version names;
/// - remotes and paths follow `--`, and `GitEnvironment` makes pathspecs literal.
struct GitCommand: Sendable {
    /// What a command works on, which decides how much of the machine's git configuration applies.
    enum Scope: Sendable {
        /// A bare repository of this program. No configuration applies, and no server is contacted.
        case content
        /// A server. The user's configuration supplies credentials and addresses.
        case remote
        /// The user's working tree, with the user's configuration. No server is contacted.
        case checkout
    }

    let scope: Scope
    /// The subcommand, for messages.
    let name: String
    let arguments: [String]
    /// The server that the command contacts.
    let remote: GitRemote?

    /// - Parameters:
    ///   - settings: passed with `-c`.
    ///   - options: constants only.
    ///   - operands: follow `--`.
    private init(
        _ scope: Scope, _ name: String, settings: [String] = [], _ options: [String] = [],
        objects: [GitObjectID] = [], operands: [String]? = nil, remote: GitRemote? = nil
    ) {
        (self.scope, self.name, self.remote) = (scope, name, remote)
        var arguments = settings.flatMap { ["-c", $0] }
        arguments += [name] + options
        arguments += objects.map(\.text)
        if let operands { arguments += ["--"] + operands }
        self.arguments = arguments
    }

    // MARK: servers

    private static let fetchSettings = [
        "gc.autoDetach=false", "protocol.version=2", "core.hooksPath=/dev/null",
    ]

    /// The refs to fetch from a server.
    enum Refspec: Sendable {
        case branchesAndTags
        case head
        case tag(String)

        fileprivate var words: [String] {
            switch self {
            case .branchesAndTags: ["+refs/heads/*:refs/heads/*", "+refs/tags/*:refs/tags/*"]
            case .head: ["+HEAD:refs/edgenode/HEAD"]
            // No valid tag name contains these characters.
            case .tag(let name) where name.utf8.contains(where: { ":*^".utf8.contains($0) }): []
            case .tag(let name): ["+refs/tags/\(name):refs/tags/\(name)"]
            }
        }
    }

    static func listRefs(of remote: GitRemote) -> Self {
        Self(.remote, "ls-remote", ["-q"], operands: [remote.text], remote: remote)
    }

    /// - Parameter commitsOnly: whether to omit trees and blobs, which are fetched later.
    static func fetch(_ refspecs: [Refspec], from remote: GitRemote, commitsOnly: Bool) -> Self {
        Self(
            .remote, "fetch", settings: fetchSettings,
            ["--force", "--no-tags", "--prune", "--progress"] + (commitsOnly ? ["--filter=tree:0"] : []),
            operands: [remote.text] + refspecs.flatMap(\.words), remote: remote)
    }

    /// Fetches blobs, and trees with their subtrees.
    static func fetch(objects: [GitObjectID], from remote: GitRemote) -> Self {
        Self(
            .remote, "fetch", settings: fetchSettings + ["fetch.negotiationAlgorithm=noop"],
            [
                "--no-tags", "--no-write-fetch-head", "--recurse-submodules=no", "--filter=blob:none",
                "--progress",
            ], operands: [remote.text] + objects.map(\.text), remote: remote)
    }

    // MARK: content

    static func initialize(isSHA256: Bool) -> Self {
        Self(
            .content, "init",
            ["--quiet", "--bare", "--template=", "--object-format=" + (isSHA256 ? "sha256" : "sha1")])
    }

    /// Prints the full hash of a commit and its time; nothing for other objects.
    static func describe(_ commit: GitObjectID) -> Self {
        Self(
            .content, "log", ["--no-decorate", "--no-mailmap", "-n1", "--format=format:%H %ct"],
            objects: [commit], operands: [])
    }

    static func listTags(reachableFrom commit: GitObjectID) -> Self {
        Self(
            .content, "for-each-ref", ["--format=%(refname)", "--merged=\(commit)"], operands: ["refs/tags/"])
    }

    static func isAncestor(_ ancestor: GitObjectID, of commit: GitObjectID) -> Self {
        Self(.content, "merge-base", ["--is-ancestor"], objects: [ancestor, commit])
    }

    /// Prints each commit's root tree, after a line that names the commit.
    static func listRootTrees(of commits: [GitObjectID]) -> Self {
        Self(.content, "rev-list", ["--no-walk=unsorted", "--format=%T"], objects: commits, operands: [])
    }

    /// Prints `?<hash>` for each object of the commits that a partial clone lacks.
    static func listMissingObjects(of commits: [GitObjectID]) -> Self {
        Self(
            .content, "rev-list", ["--quiet", "--objects", "--no-walk", "--missing=print"], objects: commits,
            operands: [])
    }

    /// - Parameter paths: files, or directories with a trailing slash; empty for the whole commit.
    static func listTree(_ commit: GitObjectID, paths: [String], isRecursive: Bool) -> Self {
        Self(
            .content, "ls-tree", ["-z", "--full-tree"] + (isRecursive ? ["-r"] : []), objects: [commit],
            operands: paths)
    }

    static func readBlob(_ blob: GitObjectID) -> Self {
        Self(.content, "cat-file", ["blob"], objects: [blob])
    }

    /// Writes a tar stream with the line endings that the go command uses.
    static func archive(_ commit: GitObjectID, paths: [String]) -> Self {
        Self(
            .content, "archive", settings: ["core.autocrlf=input", "core.eol=lf", "core.ignoreCase=false"],
            ["--format=tar"], operands: [commit.text] + paths)
    }

    /// Prints the hash that each file would have as a blob, without any conversion.
    static func hashFiles(_ paths: [String]) -> Self {
        Self(.content, "hash-object", ["--no-filters"], operands: paths)
    }

    // MARK: checkouts

    static let objectsFolder = Self(.checkout, "rev-parse", ["--git-path", "objects"])

    /// Exits with status 1 if there are no commits.
    static let listLocalRefs = Self(.checkout, "show-ref", ["--head", "--dereference"])

    static func listTrackedFiles(in paths: [String]) -> Self {
        Self(.checkout, "ls-files", ["-z", "--cached"], operands: paths)
    }

    /// Omits ignored files.
    static func listUntrackedFiles(in paths: [String]) -> Self {
        Self(.checkout, "ls-files", ["-z", "--others", "--exclude-standard"], operands: paths)
    }

    static func listChangedFiles(since commit: GitObjectID, in paths: [String]) -> Self {
        Self(
            .checkout, "diff", settings: ["diff.autoRefreshIndex=true"],
            ["-z", "--name-only", "--no-renames", "--no-ext-diff", "--ignore-submodules=all"],
            objects: [commit], operands: paths)
    }
}

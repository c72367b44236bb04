import FeatureSettings
import Support

/// The reason why git or a repository could not provide the requested data.
package enum GitFailure: Error, Sendable, Equatable, CustomStringConvertible {
    /// The repository has no such version, or it is not a valid module. The go command would fail in the same
    /// way.
    case notFound(String)
    /// The repository does not exist, or the node's credentials have no access to it. Hosts do not
    /// distinguish the two.
    case refused(String)
    /// The host is unreachable or returns server errors.
    case unreachable(String)
    case slow(String)
    /// The node cannot run git, or has no space for the fetched data.
    case unable(String)
    /// The node's clone of the repository is corrupt.
    case damaged(String)

    package var description: String {
        switch self {
        case .notFound(let reason), .refused(let reason), .unreachable(let reason), .slow(let reason),
            .unable(let reason), .damaged(let reason):
            reason
        }
    }

    /// Whether a server that is up has dropped the connection or returned an error, so that a retry may succeed.
    var isTransient: Bool {
        guard case .unreachable(let reason) = self else { return false }
        return ![
            "Could not resolve", "onnect to", "refused", "unreachable", "No route", "timed out", "too slow",
            "certificate",
        ]
        .contains { reason.split(separator: ": ", maxSplits: 1).last?.contains($0) == true }
    }

    static let notInstalled = GitFailure.unable(
        "git is not installed on the node (install the package git, or use the container image with git)")

    // Git and servers echo the names of repositories, branches and tags. Each phrase therefore contains a space or a
    // parenthesis, so that no such name can spell it.
    private static let damages = [
        "bad object", "unable to read", "is corrupt", "corrupt loose", "corrupt tree", "not a git repository",
        "object file", "error: inflate:", "bad revision", "missing blob", "missing tree", "pack has bad",
        "invalid object", "could not parse", ": bad file", "not a tree object", "Could not read",
        "unable to unpack",
    ]
    private static let omissions = [
        "unadvertised object", "not our ref", "did not send all necessary objects", "from promisor remote",
    ]
    private static let lacks = ["No space left", "Disk quota", "Read-only file system", "out of memory"]
    private static let absences = [
        "Could not resolve", "Couldn't connect", "Failed to connect", "Connection refused", "timed out",
        "Connection reset", "Connection closed", "Network is unreachable", "Host is unreachable",
        "Network unreachable", "No route to host", "early EOF", "RPC failed",
        "Temporary failure", "returned error: 5", "returned error: 429", "Operation too slow",
        "SSL certificate", "SSL SSL_", "TLS connection", "gnutls_handshake()",
        "transfer closed",
    ]
    private static let refusals = [
        "not found", "returned error: 4", "Authentication failed", "could not read Username",
        "could not read Password", "Permission denied (", "does not appear to be a git repository",
        "could not be found",
        "access denied", "Access denied", "does not exist", ": unauthorized", "HTTP Basic",
    ]

    /// Classifies git's error output for a remote repository. The output is in English, because the node sets
    /// the locale.
    static func ofRemote(_ errors: [UInt8], _ remote: GitRemote) -> GitFailure {
        let reason = "\(remote): \(causeLine(String(decoding: errors, as: UTF8.self)))"
        if containsAny(lacks, in: errors) { return .unable(reason) }
        if containsAny(["Host key verification failed"], in: errors) {
            return .unable(
                "\(remote): the ssh host key is unknown; add it to /etc/ssh/ssh_known_hosts on the node")
        }
        if containsAny(["dubious ownership"], in: errors) {
            return .unable(
                "\(remote) belongs to another user; on the node, run: git config --system --add safe.directory PATH"
            )
        }
        if containsAny(absences, in: errors) { return .unreachable(reason) }
        return containsAny(refusals, in: errors) ? .refused(reason) : .unable(reason)
    }

    /// Classifies git's error output for the node's own clone.
    static func ofClone(_ errors: [UInt8]) -> GitFailure {
        let reason = causeLine(String(decoding: errors, as: UTF8.self))
        return containsAny(damages, in: errors) ? .damaged(reason) : .unable(reason)
    }

    /// Whether a fetch into a partial clone failed because the server did not send an object that was requested.
    static func reportsOmittedObjects(_ errors: [UInt8]) -> Bool {
        containsAny(omissions, in: errors) && !containsAny(absences, in: errors)
    }

    /// Returns whether git's error output contains one of the phrases outside quoted text, URLs and paths.
    private static func containsAny(_ phrases: [String], in errors: [UInt8]) -> Bool {
        errors.split { $0 == 0x0a || $0 == 0x0d }.contains { line in
            let text = withoutNames(line)
            return phrases.contains { text.firstRange(of: Array($0.utf8)) != nil }
        }
    }

    private static func withoutNames(_ line: ArraySlice<UInt8>) -> [UInt8] {
        var text: [UInt8] = []
        var openQuote: UInt8?
        for word in line.split(separator: 0x20) {
            var rest = word
            if openQuote == nil, let first = word.first, "'\"".utf8.contains(first) {
                (openQuote, rest) = (first, word.dropFirst())
            }
            if openQuote == nil, !word.contains(UInt8(ascii: "/")) { text += word }
            text.append(0x20)
            if rest.last(where: { !":,.;".utf8.contains($0) }) == openQuote { openQuote = nil }
        }
        return text
    }

    /// Returns the line that gives the cause, without any passwords from URLs in git's configuration.
    package static func causeLine(_ text: String) -> String {
        let lines = text.split { $0 == "\n" || $0 == "\r" || $0 == "\r\n" }.map {
            String($0.drop { $0 == " " })
        }
        let marks = [
            "remote: ERROR", "ERROR:", "fatal: unable to access", "ssh: ", "git@", "fatal: ", "error: ",
            "remote: ",
        ]
        var line =
            marks.lazy.compactMap { mark in lines.first { $0.hasPrefix(mark) } }.first ?? lines.last
            ?? "git failed"
        if line.hasPrefix("fatal: Could not read from remote"),
            let before = lines.first(where: { !$0.isEmpty })
        {
            line = before
        }
        while let at = line.firstIndex(of: "@"), let start = line[..<at].firstRange(of: "://")?.upperBound,
            !line[start..<at].contains(where: { $0 == "/" || $0 == " " }), line[start..<at].contains(":")
        {
            line.replaceSubrange(start...at, with: "")
        }
        return String(QuotedText(String(line.prefix(300))).description.dropFirst().dropLast())
    }
}

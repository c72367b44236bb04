import Support

/// The branches and tags of a repository, as its server lists them.
struct GitRefs: Sendable, Equatable {
    /// The commits by full ref name: `HEAD`, `refs/heads/main`, `refs/tags/v1.0.0`. Annotated tags are peeled
    /// to their commits.
    private(set) var commits: [String: GitObjectID] = [:]

    init() {}

    /// Parses the output of `git ls-remote` or `git show-ref`. Refs other than `HEAD`, branches and tags are
    /// ignored.
    init(parsing text: [UInt8]) {
        var peeled: [String: GitObjectID] = [:]
        for line in text.split(separator: UInt8(ascii: "\n")) {
            let words = line.split { $0 == 0x09 || $0 == 0x20 }
            guard words.count == 2, words[0].count == 40 || words[0].count == 64,
                let hash = GitObjectID(words[0]),
                let name = String(validating: words[1], as: UTF8.self)
            else {
                continue
            }
            guard name == "HEAD" || name.hasPrefix("refs/heads/") || name.hasPrefix("refs/tags/") else {
                continue
            }
            if name.hasSuffix("^{}") { peeled[String(name.dropLast(3))] = hash } else { commits[name] = hash }
        }
        commits.merge(peeled) { $1 }
    }

    /// The refs in the format that `init(parsing:)` reads.
    var text: [UInt8] {
        Array(commits.sorted { $0.key < $1.key }.map { "\($0.value)\t\($0.key)\n" }.joined().utf8)
    }

    var head: GitObjectID? { commits["HEAD"] }

    /// Returns the tags that start with `prefix`, sorted by name and without `refs/tags/`.
    func tags(_ prefix: String = "") -> [(name: String, commit: GitObjectID)] {
        let start = "refs/tags/" + prefix
        return commits.filter { $0.key.hasPrefix(start) }
            .map { (name: String($0.key.dropFirst(10)), commit: $0.value) }
            .sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }

    func tags(at commit: GitObjectID) -> [String] { tags().filter { $0.commit == commit }.map(\.name) }

    /// Whether the repository names its objects by SHA-256.
    var isSHA256: Bool { commits.values.first?.text.utf8.count == 64 }
}

import GoModule
import Support

/// The location of a module in its repository, and the tags that belong to it (golang.org/ref/mod, "Mapping
/// versions to commits").
package struct RepositoryModule: Hashable, Sendable {
    package let path: ModulePath
    /// The module path of the repository root.
    package let root: String
    /// The module's directory, excluding any major version subdirectory; empty for the root.
    package let folder: String
    /// `/v2`, `.v2` or `.v2-unstable`; empty for the major versions 0 and 1.
    let majorSuffix: String
    /// The module path without the major version suffix.
    let stem: String

    /// - Throws: `GitFailure.notFound` if the repository cannot contain the module.
    init(_ path: ModulePath, in location: GitRepositoryLocation) throws(GitFailure) {
        self.path = path
        root = location.root
        majorSuffix = String(path.majorSuffix)
        stem = root == path.text ? path.text : String(path.text.dropLast(majorSuffix.utf8.count))
        guard root == path.text || stem == root || stem.hasPrefix(root + "/") else {
            throw .notFound("the module path \(path) is not under the repository root \(root)")
        }
        let rest = root == path.text ? "" : String(stem.dropFirst(root.utf8.count).drop { $0 == "/" })
        let parts = location.isFolderFirst ? [location.folder, rest] : [rest, location.folder]
        folder = parts.filter { !$0.isEmpty }.joined(separator: "/")
    }

    /// The prefix of the module's tags: `folder/`.
    var tagPrefix: String { folder.isEmpty ? "" : folder + "/" }

    /// `v2` for the suffixes `/v2`, `.v2` and `.v2-unstable`; empty without one.
    var major: String { Self.major(of: majorSuffix) }

    /// The major version subdirectory in which the module may be instead; nil if that is not allowed.
    var majorFolder: String? {
        guard majorSuffix.hasPrefix("/"), root != path.text else { return nil }
        return tagPrefix + majorSuffix.dropFirst()
    }

    private static func major(of suffix: some StringProtocol) -> String {
        let major = String(suffix.dropFirst())
        return major.hasSuffix("-unstable") ? String(major.dropLast(9)) : major
    }

    /// Returns whether a go.mod that declares the module path `declared` can belong to this module. Only the
    /// major version is compared, because the module may be a fork of the declared one.
    func accepts(declared: String) -> Bool {
        guard !declared.isEmpty else { return false }
        // The go command once accepted any gopkg.in path here, and still does for compatibility.
        if majorSuffix.isEmpty, declared.hasPrefix("gopkg.in/") { return true }
        let suffix: String
        switch MajorSuffix.split(Array(declared.utf8)[...]) {
        case .malformed: return false
        case .none: suffix = ""
        case .suffix(let bytes): suffix = String(decoding: bytes, as: UTF8.self)
        }
        if majorSuffix.isEmpty { return ["", "v0", "v1"].contains(Self.major(of: suffix)) }
        return !suffix.isEmpty && majorSuffix.dropFirst() == suffix.dropFirst()
    }

    /// Returns the module path that a go.mod declares, or an empty string if it declares none.
    package static func declared(in file: [UInt8]) -> String {
        for line in Lines(file) where !line.isEmpty {
            var text = String(decoding: line, as: UTF8.self)
            if let comment = text.firstRange(of: "//") { text = String(text[..<comment.lowerBound]) }
            let words = text.trimmed(of: \.isWhitespace)
            guard words.hasPrefix("module") else { continue }
            let path = String(words.dropFirst(6)).trimmed(of: \.isWhitespace)
            guard !path.isEmpty, path.utf8.count < words.utf8.count - 6 else { continue }
            guard let quote = path.first, quote == "\"" || quote == "`" else { return path }
            guard path.count > 1, path.last == quote, !path.dropFirst().dropLast().contains(quote) else {
                return ""
            }
            return String(path.dropFirst().dropLast())
        }
        return ""
    }
}

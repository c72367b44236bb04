import Support

/// The directives of a go.mod file that are needed to decide what to fetch (golang.org/ref/mod, "go.mod
/// files"). Unknown directives are skipped, as the go command does in a dependency's go.mod.
public struct GoModFile: Sendable {
    public struct Requirement: Hashable, Sendable {
        public let path: ModulePath
        /// A canonical version, or a query the go command would still resolve.
        public let version: VersionQuery
        /// Whether it is marked `// indirect`.
        public let isIndirect: Bool
        /// The line number, starting at 1.
        public let line: Int
    }

    public struct Replacement: Hashable, Sendable {
        public enum Target: Hashable, Sendable {
            case module(ModulePath, VersionQuery)
            case directory(String)
        }
        public let path: ModulePath
        /// Nil when every version is replaced.
        public let version: VersionQuery?
        public let target: Target
    }

    /// A range of versions that should no longer be used.
    public struct Retraction: Hashable, Sendable {
        public let low: ModuleVersion
        public let high: ModuleVersion

        package func contains(_ version: ModuleVersion) -> Bool { low <= version && version <= high }
    }

    public private(set) var module: String?
    /// The `go` directive's version, such as `1.26.0`.
    public private(set) var goVersion: String?
    /// The `toolchain` directive's name, such as `go1.26.6`.
    public private(set) var toolchain: String?
    public private(set) var requirements: [Requirement] = []
    public private(set) var replacements: [Replacement] = []
    /// The versions that are ignored when any module requires them.
    public private(set) var exclusions: [ModuleIdentity] = []
    public private(set) var retractions: [Retraction] = []
    /// The directories of the modules in a go.work file (golang.org/ref/mod, "go.work files").
    public private(set) var folders: [String] = []
    private let isDependency: Bool
    /// The requirements that no proxy can serve, such as `mylib`, each with the reason, and the replacements
    /// of such modules.
    private var localRequirements: [(line: GoModWords, number: Int, reason: String)] = []
    private var localTargets: [String: Replacement.Target] = [:]

    /// - Parameters:
    ///   - isDependency: whether to skip replacements, as the go command does for a dependency, and
    ///     requirements that no proxy can serve.
    ///   - workspace: the go.work that the file belongs to. Its replacements and other modules also satisfy
    ///     such requirements.
    /// - Throws: `GoFileError` for the first line that cannot be parsed.
    public init(
        parsing text: String, file: String = "go.mod", isDependency: Bool = false, workspace: GoModFile? = nil
    ) throws(GoFileError) {
        guard text.utf8.count <= 16 << 20 else {
            throw GoFileError(file: file, line: 1, reason: "the file is larger than 16 MiB")
        }
        self.isDependency = isDependency
        var block: (verb: String, line: Int)?
        for (index, line) in Lines(text.utf8).enumerated() where !line.isEmpty {
            let number = index + 1
            do throws(GoSumSyntaxError) {
                var words = try GoModWords(line)
                guard let first = words.words.first else { continue }
                if block != nil, first == ")" {
                    guard words.words.count == 1 else {
                        throw GoSumSyntaxError("unexpected text after \")\"")
                    }
                    block = nil
                } else if let open = block {
                    try add(open.verb, words, line: number)
                } else if words.words.count == 2, words.words[1] == "(" {
                    block = (first, number)
                } else if words.words.dropFirst() == ["(", ")"] {
                    continue
                } else {
                    words.words.removeFirst()
                    try add(first, words, line: number)
                }
            } catch {
                throw GoFileError(file: file, line: number, reason: error.reason)
            }
        }
        if let open = block {
            throw GoFileError(
                file: file, line: open.line, reason: "the block \"\(open.verb) (\" is not closed")
        }
        for (line, number, reason) in localRequirements {
            switch workspace?.localTarget(of: line) ?? localTarget(of: line) {
            case .module(let path, let version):
                requirements.append(
                    Requirement(path: path, version: version, isIndirect: line.isIndirect, line: number))
            case nil where workspace == nil: throw GoFileError(file: file, line: number, reason: reason)
            case .directory, nil: break
            }
        }
    }

    /// The modules that building this module needs directly: its requirements with replacements applied,
    /// except those replaced by a directory.
    public var wanted: [(path: ModulePath, version: VersionQuery)] {
        requirements.compactMap { requirement in
            switch replacements.target(of: requirement.path, requirement.version) {
            case nil: (requirement.path, requirement.version)
            case .module(let path, let version): (path, version)
            case .directory: nil
            }
        }
    }

    private mutating func add(_ verb: String, _ line: GoModWords, line number: Int) throws(GoSumSyntaxError) {
        let words = line.words
        switch verb {
        case "module":
            guard words.count == 1 else { throw GoSumSyntaxError("\"module\" takes one path") }
            module = words[0]
        case "go":
            guard words.count == 1 else { throw GoSumSyntaxError("\"go\" takes one version") }
            goVersion = words[0]
        case "toolchain":
            guard words.count == 1 else { throw GoSumSyntaxError("\"toolchain\" takes one name") }
            toolchain = words[0]
        case "require":
            guard words.count == 2 else { throw GoSumSyntaxError("\"require\" takes a path and a version") }
            do throws(GoSumSyntaxError) {
                let (path, version) = try Self.module(words[0], words[1])
                requirements.append(
                    Requirement(path: path, version: version, isIndirect: line.isIndirect, line: number))
            } catch {
                if isDependency { break }
                guard Self.isLocal(words[0]) else { throw error }
                localRequirements.append((line, number, error.reason))
            }
        case "replace" where !isDependency: try replace(words)
        case "exclude" where words.count == 2:
            if let path = try? ModulePath(words[0]), let version = try? ModuleVersion(words[1]) {
                exclusions.append(ModuleIdentity(path: path, version: version))
            }
        case "use": folders += words
        case "retract":
            // One version, or two in brackets. A malformed directive retracts nothing.
            let versions = words.filter { !["[", ",", "]"].contains($0) }.compactMap {
                try? ModuleVersion($0)
            }
            if let low = versions.first, let high = versions.last {
                retractions.append(Retraction(low: low, high: high))
            }
        default: break
        }
    }

    private mutating func replace(_ words: [String]) throws(GoSumSyntaxError) {
        guard let arrow = words.firstIndex(of: "=>"), (1...2).contains(arrow),
            (1...2).contains(words.count - arrow - 1)
        else {
            throw GoSumSyntaxError("\"replace\" must have the form <path> [<version>] => <path> [<version>]")
        }
        let new = words[arrow + 1]
        var target = Replacement.Target.directory(new)
        if words.count == arrow + 3 {
            let (path, version) = try Self.module(new, words[arrow + 2])
            target = .module(path, version)
        } else if !Self.isDirectory(new) {
            throw GoSumSyntaxError("the replacement \(QuotedText(new)) needs a version")
        }
        guard !Self.isLocal(words[0]) else {
            localTargets[words[..<arrow].joined(separator: " ")] = target
            return
        }
        do {
            let version: VersionQuery? = arrow == 2 ? try VersionQuery(words[1]) : nil
            replacements.append(Replacement(path: try ModulePath(words[0]), version: version, target: target))
        } catch {
            throw GoSumSyntaxError("\(error)")
        }
    }

    private func localTarget(of requirement: GoModWords) -> Replacement.Target? {
        localTargets[requirement.words.joined(separator: " ")] ?? localTargets[requirement.words[0]]
    }

    /// Returns whether a module path has no host name.
    private static func isLocal(_ path: String) -> Bool { !path.prefix { $0 != "/" }.contains(".") }

    /// The go command accepts both Unix and Windows paths on either system.
    private static func isDirectory(_ word: String) -> Bool {
        let first = word.prefix { $0 != "/" && $0 != "\\" }
        let hasDrive = word.first?.isLetter == true && word.dropFirst().first == ":"
        return !word.isEmpty && ["", ".", ".."].contains(first) || hasDrive
    }

    private static func module(
        _ path: String, _ version: String
    ) throws(GoSumSyntaxError) -> (ModulePath, VersionQuery) {
        do { return (try ModulePath(path), try VersionQuery(version)) } catch {
            throw GoSumSyntaxError("\(error)")
        }
    }
}

extension [GoModFile.Replacement] {
    /// Returns the replacement of a module. A rule for the exact version takes precedence over a rule for all
    /// versions.
    public func target(of path: ModulePath, _ version: VersionQuery) -> GoModFile.Replacement.Target? {
        let own = last { $0.path == path && $0.version == version }
        return (own ?? last { $0.path == path && $0.version == nil })?.target
    }
}

/// The tokens of one line of a go.mod file, without comments and quotes.
private struct GoModWords: Sendable {
    /// No directive comes close; the limit bounds the memory that one line takes.
    private static let limit = 1024

    var words: [String] = []
    var isIndirect = false

    init(_ line: Substring.UTF8View) throws(GoSumSyntaxError) {
        var rest = line
        while let byte = rest.first {
            guard words.count <= Self.limit else {
                throw GoSumSyntaxError("the line has more than \(Self.limit) words")
            }
            switch byte {
            case 0x20, 0x09, 0x0d: rest.removeFirst()
            case UInt8(ascii: "/") where rest.dropFirst().first == UInt8(ascii: "/"):
                // As in the go command, the comment must be "indirect" alone or start with "indirect;".
                func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 || byte == 0x0d }
                let comment = rest.dropFirst(2).drop(while: isBlank)
                let word = comment.prefix { !isBlank($0) }
                isIndirect =
                    word.elementsEqual("indirect;".utf8)
                    || word.elementsEqual("indirect".utf8) && comment[word.endIndex...].allSatisfy(isBlank)
                return
            case UInt8(ascii: "("), UInt8(ascii: ")"), UInt8(ascii: "["), UInt8(ascii: "]"),
                UInt8(ascii: ","):
                words.append(String(UnicodeScalar(byte)))
                rest.removeFirst()
            case UInt8(ascii: "\""), UInt8(ascii: "`"):
                rest.removeFirst()
                guard let end = rest.firstIndex(of: byte) else {
                    throw GoSumSyntaxError("unterminated quoted string")
                }
                let word = rest[..<end]
                guard byte == UInt8(ascii: "`") || !word.contains(UInt8(ascii: "\\")) else {
                    throw GoSumSyntaxError("backslashes are not allowed in a quoted path or version")
                }
                words.append(String(Substring(word)))
                rest = rest[rest.index(after: end)...]
            default:
                let end = Self.endOfWord(rest)
                words.append(String(Substring(rest[..<end])))
                rest = rest[end...]
            }
        }
    }

    private static func endOfWord(_ text: Substring.UTF8View) -> Substring.UTF8View.Index {
        var index = text.startIndex
        while index < text.endIndex {
            switch text[index] {
            case 0x20, 0x09, 0x0d, UInt8(ascii: "("), UInt8(ascii: ")"), UInt8(ascii: "["), UInt8(ascii: "]"),
                UInt8(ascii: ","), UInt8(ascii: "\""), UInt8(ascii: "`"):
                return index
            case UInt8(ascii: "/") where text[index...].starts(with: "//".utf8): return index
            default: index = text.index(after: index)
            }
        }
        return index
    }
}

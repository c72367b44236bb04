import Support

/// A syntax error in a go.sum or go.mod file.
public struct GoFileError: Error, Equatable, CustomStringConvertible {
    public let file: String
    /// The line number, starting at 1.
    public let line: Int
    public let reason: String

    public var description: String { "\(file):\(line): \(reason)" }
}

/// One line of a go.sum file or of a checksum database's record: `<module> <version>[/go.mod] <hash>`.
public struct GoSumLine: Hashable, Sendable, CustomStringConvertible {
    /// The file that the hash covers.
    public enum Subject: Hashable, Sendable {
        case zip
        case goMod
    }

    public let module: ModuleIdentity
    public let subject: Subject
    public let hash: ModuleHash

    public init(module: ModuleIdentity, subject: Subject, hash: ModuleHash) {
        self.module = module
        self.subject = subject
        self.hash = hash
    }

    public var description: String {
        "\(module.path.text) \(module.version.text)\(subject == .goMod ? "/go.mod" : "") \(hash)"
    }

    /// Parses one line without its line feed. Returns nil if the hash uses an algorithm other than `h1`.
    ///
    /// - Throws: `GoSumSyntaxError` if the line is malformed.
    init?(parsing line: some StringProtocol) throws(GoSumSyntaxError) {
        let fields = line.split(whereSeparator: { $0 == " " || $0 == "\t" || $0 == "\r" })
        guard fields.count == 3 else {
            throw GoSumSyntaxError(
                "expected <module> <version> <hash>, found a field count of \(fields.count)")
        }
        var version = Substring(fields[1])
        let isGoMod = version.hasSuffix("/go.mod")
        if isGoMod { version = version.dropLast("/go.mod".count) }
        let module: ModuleIdentity
        do {
            module = ModuleIdentity(
                path: try ModulePath(String(fields[0])), version: try ModuleVersion(version))
        } catch {
            throw GoSumSyntaxError("\(error)")
        }
        guard fields[2].hasPrefix("h1:") else {
            guard fields[2].contains(":") else {
                throw GoSumSyntaxError("\(QuotedText(fields[2])) is not a hash")
            }
            return nil
        }
        guard let hash = ModuleHash(fields[2]) else {
            throw GoSumSyntaxError("\(QuotedText(fields[2])) is not an h1 hash")
        }
        self.init(module: module, subject: isGoMod ? .goMod : .zip, hash: hash)
    }
}

/// A syntax error in a line, without the file name and line number.
struct GoSumSyntaxError: Error {
    let reason: String
    init(_ reason: String) { self.reason = reason }
}

/// A go.sum file (golang.org/ref/mod, "go.sum files").
public struct GoSum: Sendable {
    /// The maximum file size in bytes.
    public static let maximumByteCount = 64 << 20

    /// The lines in file order, including duplicates. Hashes other than `h1` are omitted.
    public let lines: [GoSumLine]

    /// - Parameters:
    ///   - text: the whole file; empty lines are skipped.
    ///   - file: the file name, for errors.
    /// - Throws: `GoFileError` for the first line that is not a go.sum line.
    public init(parsing text: String, file: String = "go.sum") throws(GoFileError) {
        guard text.utf8.count <= Self.maximumByteCount else {
            throw GoFileError(file: file, line: 1, reason: "the file is larger than 64 MiB")
        }
        var lines: [GoSumLine] = []
        for (index, line) in text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            .enumerated()
        {
            guard line.contains(where: { $0 != 0x20 && $0 != 0x09 && $0 != 0x0d }) else { continue }
            do {
                if let line = try GoSumLine(parsing: Substring(line)) { lines.append(line) }
            } catch {
                throw GoFileError(file: file, line: index + 1, reason: error.reason)
            }
        }
        self.lines = lines
    }

    /// The distinct module versions that have a zip checksum, not only a go.mod checksum, in file order.
    public var modulesWithZips: [ModuleIdentity] { Self.unique(lines.filter { $0.subject == .zip }) }

    /// The distinct module versions, in file order.
    public var modules: [ModuleIdentity] { Self.unique(lines) }

    private static func unique(_ lines: [GoSumLine]) -> [ModuleIdentity] {
        var seen: Set<ModuleIdentity> = []
        return lines.map(\.module).filter { seen.insert($0).inserted }
    }
}

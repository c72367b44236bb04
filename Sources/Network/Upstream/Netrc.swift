/// User names and passwords by host, as in `~/.netrc` (the format of ftp(1), also read by curl, git and the
/// go command).
///
/// `default` entries are ignored, because a password that matches every host would be sent along every
/// redirect.
public struct Netrc: Sendable, Equatable {
    public struct Login: Sendable, Equatable {
        public let user: String
        public let password: String
    }

    private var logins: [String: Login] = [:]

    /// The maximum file size in bytes.
    public static let maximumByteCount = 1 << 20

    public init() {}

    /// Reads every complete `machine` entry; an entry without login or password is skipped, as the go
    /// command does. The first entry for a host wins.
    /// - Throws: `NetrcError` for a word where a keyword belongs, or a keyword without its value.
    public init(parsing text: String) throws(NetrcError) {
        var words: [(text: String, line: Int)] = []
        var inMacro = false
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (index, line) in lines.enumerated() {
            let parts = Self.words(line)
            if inMacro {
                // A macro definition ends at the first empty line.
                inMacro = !parts.isEmpty
                continue
            }
            if parts.first?.hasPrefix("#") == true { continue }
            for part in parts {
                if part == "macdef" {
                    inMacro = true
                    break
                }
                words.append((part, index + 1))
            }
        }
        try read(words)
    }

    /// Splits a line into words. As in curl, a quoted word may contain spaces and backslash-escaped quotes.
    private static func words(_ line: Substring) -> [String] {
        var words: [String] = []
        var rest = line.drop(while: \.isWhitespace)
        while !rest.isEmpty {
            if let quoted = rest.prefixMatch(of: /"((?:[^"\\]|\\.)*)"/) {
                words.append(String(quoted.1.replacing(/\\(.)/) { $0.1 }))
                rest = rest[quoted.range.upperBound...]
            } else {
                words.append(String(rest.prefix { !$0.isWhitespace }))
                rest = rest.drop { !$0.isWhitespace }
            }
            rest = rest.drop(while: \.isWhitespace)
        }
        return words
    }

    private mutating func read(_ words: [(text: String, line: Int)]) throws(NetrcError) {
        var machine: String?
        var user: String?
        var password: String?
        var position = 0

        func value(_ words: [(text: String, line: Int)], _ position: inout Int) throws(NetrcError)
            -> String
        {
            let keyword = words[position]
            guard position + 1 < words.count else {
                throw NetrcError(line: keyword.line, reason: "\"\(keyword.text)\" has no value")
            }
            position += 1
            return words[position].text
        }

        while position < words.count {
            let word = words[position]
            switch word.text {
            case "machine":
                add(machine, user, password)
                machine = Self.key(try value(words, &position))
                (user, password) = (nil, nil)
            case "default":
                add(machine, user, password)
                (machine, user, password) = (nil, nil, nil)
            case "login": user = try value(words, &position)
            case "password": password = try value(words, &position)
            case "account": _ = try value(words, &position)
            case let text where text.hasPrefix("#"):
                while position + 1 < words.count, words[position + 1].line == word.line { position += 1 }
            default:
                throw NetrcError(
                    line: word.line,
                    reason: "expected machine, default, login, password, account or macdef")
            }
            position += 1
        }
        add(machine, user, password)
    }

    private mutating func add(_ machine: String?, _ user: String?, _ password: String?) {
        guard let machine, let user, let password, logins[machine] == nil else { return }
        logins[machine] = Login(user: user, password: password)
    }

    public var isEmpty: Bool { logins.isEmpty }

    /// - Parameter machine: A host, or any other value that follows the `machine` keyword.
    public func login(for machine: String) -> Login? { logins[Self.key(machine)] }

    /// Hosts are case-insensitive; paths are case-sensitive.
    private static func key(_ machine: String) -> String {
        let host = machine.prefix { $0 != "/" }
        var path = machine[host.endIndex...]
        while path.hasSuffix("/") { path.removeLast() }
        return host.lowercased() + path
    }
}

/// A syntax error in a netrc file. The offending word is not shown, because it may be a password.
public struct NetrcError: Error, Equatable, CustomStringConvertible {
    public let line: Int
    public let reason: String

    public var description: String { "netrc line \(line): \(reason)" }
}

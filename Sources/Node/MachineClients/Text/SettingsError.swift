import NodeConfig
import Support
import Workloads

/// A file of the machine that cannot be read, understood or written.
package struct SettingsError: Error, Codable, Equatable, CustomStringConvertible {
    package let path: String
    /// Continues a sentence that begins with the path.
    package let reason: String
    /// Whether the file has changed since it was read, so that another attempt may succeed.
    private(set) var isConflict = false

    package init(_ path: String, _ reason: String) {
        self.path = path
        self.reason = reason
    }

    static func conflict(at path: String) -> SettingsError {
        var error = SettingsError(path, "was changed by another program at the same time")
        error.isConflict = true
        return error
    }

    /// The error with short texts that are safe to show, for one that a user's process has sent.
    var printable: SettingsError { SettingsError(Self.printable(path), Self.printable(reason)) }

    static func printable(_ text: String) -> String {
        TerminalText.line(String(decoding: text.utf8.prefix(1000), as: UTF8.self))
    }

    package var description: String { "\(path) \(reason)" }
}

extension TOMLNode {
    init(_ text: String, in path: String) throws(SettingsError) {
        do { self = try Self.parse(text) } catch {
            throw SettingsError(path, "is not valid TOML (\(error))")
        }
    }

    /// Returns a table's member. The clients' parsers ignore the case of keys.
    subscript(key: String) -> TOMLNode? {
        guard case .table(let members) = value else { return nil }
        return members[key] ?? members.first { $0.key.lowercased() == key }?.value
    }

    var items: [TOMLNode] { if case .list(let items) = value { items } else { [] } }
    var isTrue: Bool { if case .flag(let flag) = value { flag } else { false } }
}

extension YAMLNode {
    /// Returns nil for a file without a document.
    static func root(of text: String, in path: String) throws(SettingsError) -> YAMLNode? {
        do { return try firstDocument(of: text) } catch {
            throw SettingsError(path, "is not valid YAML (\(error))")
        }
    }
}

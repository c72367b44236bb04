/// The query before `.info` in a request: a canonical version, or a name that a repository resolves, such as
/// a branch, a commit or a version prefix.
public struct VersionQuery: Hashable, Sendable, CustomStringConvertible {
    /// The unescaped query.
    public let text: String
    /// The canonical version, or nil if the query's result may change over time.
    public let version: ModuleVersion?

    /// - Throws: `ModuleVersionError` if `text` is not a valid file name, is longer than
    ///   `ModuleVersion.maximumByteCount`, or contains a `!` (golang.org/x/mod/module, `EscapeVersion`).
    public init(_ text: String) throws(ModuleVersionError) {
        func refused(_ reason: String) -> ModuleVersionError {
            ModuleVersionError(version: String(text.prefix(1000)), reason: reason)
        }
        guard text.utf8.count <= ModuleVersion.maximumByteCount else {
            throw refused("it is longer than \(ModuleVersion.maximumByteCount) bytes")
        }
        guard text.utf8.allSatisfy({ $0 < 0x80 && $0 != UInt8(ascii: "!") }) else {
            throw refused("it may contain only ASCII characters, and no \"!\"")
        }
        if let violation = PathElementRules.violation(in: Array(text.utf8)[...], kind: .fileName) {
            throw refused(violation.description)
        }
        self.text = text
        version = try? ModuleVersion(text)
    }

    public init(_ version: ModuleVersion) {
        text = version.text
        self.version = version
    }

    init(escaped: ArraySlice<UInt8>) throws(ModuleVersionError) {
        try self.init(try ModuleVersionError.unescape(escaped))
    }

    private init(unresolved text: String) {
        self.text = text
        version = nil
    }

    /// Returns the query as interpreted for `module`. A version with a different major version, such as
    /// v2.0.0 for a path without /v2, is not a version of the module but a name that its repository resolves,
    /// for example to v2.0.0+incompatible.
    public func asked(of module: ModulePath) -> VersionQuery {
        guard let version, !module.admits(version) else { return self }
        return VersionQuery(unresolved: text)
    }

    public var escaped: String { BangEscaping.escape(text) }

    public var description: String { text }
}

import Support

/// The reason why a request target is not a valid request of the module proxy protocol.
///
/// The status follows the reference implementation. An invalid module, version or database name is "not
/// found" (404), so that a client with newer rules continues with its next source. A malformed URL, lookup or
/// tile path is a bad request (400), as in golang.org/x/mod/sumdb `Server`.
public enum GoRequestError: Error, Equatable, CustomStringConvertible {
    case malformedEscape(String)
    case notAnEndpoint(String)
    case invalidModulePath(ModulePathError)
    case invalidVersion(ModulePath, ModuleVersionError)
    case unknownDatabase(String)
    case invalidLookup(String, reason: String)
    case invalidTile(String)

    /// The HTTP status of the response.
    public var statusCode: Int {
        switch self {
        case .malformedEscape, .invalidLookup, .invalidTile: 400
        case .notAnEndpoint, .invalidModulePath, .invalidVersion, .unknownDatabase: 404
        }
    }

    /// A single line for a text/plain body, with the same prefix as the public proxy's errors.
    public var description: String {
        switch self {
        case .malformedEscape(let target):
            "bad request: \(QuotedText(target)) contains a \"%\" that is not followed by two hexadecimal digits"
        case .notAnEndpoint(let path):
            "not found: \(QuotedText(path)) is not a path of the Go module proxy protocol"
        case .invalidModulePath(let error): "not found: \(error)"
        case .invalidVersion(let module, let error): "not found: \(module.text): \(error)"
        case .unknownDatabase(let path):
            "not found: the checksum database in \(QuotedText("sumdb/" + path)) is not configured on this node"
        case .invalidLookup(let path, let reason):
            "bad request: \(QuotedText(path)) is not a valid checksum database lookup: \(reason)"
        case .invalidTile(let path):
            "bad request: \(QuotedText(path)) is not a valid checksum database tile path"
        }
    }
}

import GoModule
import Support
import Upstream

/// The configuration of a checksum database that the node proxies and verifies modules against.
public struct SumDBConfiguration: Sendable {
    /// The name as it appears in `GONOSUMDB`-like lists and in `/sumdb/<name>/`. It may contain slashes.
    public let name: String
    public let verifier: NoteVerifier
    /// The base URL of `/lookup` and `/tile`: the database itself, or a proxy's `/sumdb/<name>`.
    public let upstream: Upstream
    /// The modules that the database covers.
    public let patterns: ModulePatterns
    /// Whether the node sends credentials to `upstream`.
    public var needsCredentials = false
    /// The parents that are queried instead of `upstream`, in order. They proxy the database.
    public var parents: [Upstream] = []
    /// The fallbacks used while `upstream` is unreachable: `<module proxy>/sumdb/<name>`.
    public var relays: [Upstream] = []
    /// Whether the relays are asked before `upstream`, as go does.
    public var prefersRelays = false
    /// How long to wait for a response to begin; nil for the default upstream timeout.
    public var responseTimeout: Duration?

    /// The upstreams to query.
    public var locations: [Upstream] { parents.isEmpty ? [upstream] : parents }

    /// - Parameters:
    ///   - key: a verifier key, `name+hash+base64`.
    ///   - name: the database's name; defaults to the key's name.
    /// - Throws: `SumDBConfigurationError`.
    public init(
        key: String, name: String? = nil, url: String, patterns: ModulePatterns
    ) throws(SumDBConfigurationError) {
        do { verifier = try NoteVerifier(key) } catch { throw .key(error) }
        guard verifier.isDatabaseName else { throw .name(verifier.name) }
        do { upstream = Upstream(base: try UpstreamURL(parsing: url)) } catch { throw .url(error) }
        let name = name ?? verifier.name
        guard name == verifier.name else { throw .otherName(name, key: verifier.name) }
        self.name = name
        self.patterns = patterns
    }

    /// Whether the go command knows the database by name. Such databases record only public modules.
    package var isWellKnown: Bool {
        NoteVerifier.wellKnown[name] != nil && (try? NoteVerifier(name)) == verifier
    }

    /// Whether reading a record requires access to the private content of its module.
    package var isPrivate: Bool { needsCredentials && !isWellKnown }
}

/// An error in the configuration of a checksum database.
public enum SumDBConfigurationError: Error, CustomStringConvertible {
    case key(NoteError)
    case name(String)
    case otherName(String, key: String)
    case url(UpstreamURLError)

    public var description: String {
        switch self {
        case .key(let error): "\(error)"
        case .name(let name): "\(QuotedText(name)) is not a valid checksum database name for use in a URL"
        case .otherName(let name, let key):
            "the database is named \(QuotedText(name)), but its key is for \(QuotedText(key)): "
                + "the go command requires the names to match"
        case .url(let error): "\(error)"
        }
    }
}

import Bandwidth
import Support

/// One configured upstream.
public struct Upstream: Hashable, Sendable, CustomStringConvertible {
    public let base: UpstreamURL
    /// The path, relative to `base`, of the health probe. Any response except 502, 503 and 504 means that the
    /// upstream is up.
    public let probe: String
    public let tls: UpstreamTLS?
    /// The source to which bytes from this upstream are attributed.
    public let trafficSource: TrafficSource

    public init(
        base: UpstreamURL, probe: String = "", tls: UpstreamTLS? = nil,
        trafficSource: TrafficSource = .upstream
    ) {
        self.trafficSource = trafficSource
        self.base = base
        self.probe = probe
        self.tls = tls
    }

    /// The name in references, logs and metrics: the base URL without its scheme and trailing slash.
    public var name: String {
        let path = base.path.hasSuffix("/") ? String(base.path.dropLast()) : base.path
        return base.origin.authority + path
    }

    /// Whether the upstream is another node that fetches cache misses for this one. A parent reports the
    /// visibility of its content, and its refusals also apply to all later upstreams in the list.
    public var isParent: Bool { trafficSource == .parent }

    public var description: String { name }

    /// How messages refer to an upstream, given its name or base URL.
    ///
    /// A parent in the node's own cluster and the parent of a client node have placeholder addresses. References,
    /// metric labels and JSON fields keep them, but no such hosts exist, so messages do not show them.
    package static func displayName(_ name: String) -> String {
        func isBelow(_ origin: UpstreamOrigin) -> Bool {
            [origin.authority, origin.description].contains { name == $0 || name.hasPrefix($0 + "/") }
        }
        if isBelow(.cluster) { return "the parent" }
        if isBelow(.site) { return "the site's node" }
        return name
    }

    /// Returns a hint for operators about the setting that controls this node's access to a parent.
    /// - Parameter parent: The name of the parent.
    public static func login(at parent: String) -> String {
        if parent.hasPrefix(UpstreamOrigin.site.authority) {
            return "this machine's login is set by `edgenode join`"
        }
        return parent.hasPrefix(UpstreamOrigin.cluster.authority)
            ? "this node needs the cluster role private: see `edgenode cluster grant`"
            : "this node's credentials are set by upstream.parent_user"
    }
}

/// An error in the syntax of an upstream list.
public enum UpstreamListError: Error, Equatable, CustomStringConvertible {
    case url(UpstreamURLError)
    case direct
    case query(String)

    public var description: String {
        switch self {
        case .url(let error): "\(error)"
        case .direct:
            "\"direct\" means that the client uses version control itself: remove it, and list modules to fetch from "
                + "git under [[go.git]] (clients may still add it to their own GOPROXY)"
        case .query(let text):
            "\"\(text)\" has a query: an upstream URL may have only a scheme, host and path"
        }
    }
}

/// An ordered list of upstreams with the semantics of GOPROXY (go.dev/ref/mod, "Module proxy", environment
/// variable GOPROXY). After `,` the next upstream is tried only on 404 or 410, and after `|` on any error.
/// `off` ends the list.
public struct UpstreamList: Sendable, Equatable {
    public struct Entry: Sendable, Equatable {
        public let upstream: Upstream
        /// The entry was followed by `|`.
        public let fallsBackOnAnyError: Bool

        public init(_ upstream: Upstream, fallsBackOnAnyError: Bool = false) {
            self.upstream = upstream
            self.fallsBackOnAnyError = fallsBackOnAnyError
        }
    }

    public let entries: [Entry]
    /// Whether the list ended with `off`, in which case nothing may be appended.
    public let endsWithOff: Bool

    public init(_ entries: [Entry]) { (self.entries, endsWithOff) = (entries, false) }

    /// - Throws: `UpstreamListError`, naming the part that is wrong.
    public init(parsing text: String) throws(UpstreamListError) {
        var entries: [Entry] = []
        var isOff = false
        var rest = text[...]
        while !rest.isEmpty {
            let end = rest.firstIndex { $0 == "," || $0 == "|" } ?? rest.endIndex
            let any = end < rest.endIndex && rest[end] == "|"
            let part = rest[..<end].drop { $0 == " " }
            let element = part.lastIndex { $0 != " " }.map { String(part[...$0]) } ?? ""
            rest = end < rest.endIndex ? rest[rest.index(after: end)...] : rest[end...]
            if element.isEmpty { continue }
            if element == "off" {
                isOff = true
                break
            }
            if element == "direct" { throw .direct }
            do {
                let url = try UpstreamURL(parsing: element)
                guard url.query == nil else { throw UpstreamListError.query(element) }
                entries.append(Entry(Upstream(base: url), fallsBackOnAnyError: any))
            } catch let error as UpstreamURLError {
                throw .url(error)
            } catch let error as UpstreamListError {
                throw error
            } catch {
                throw .query(element)
            }
        }
        (self.entries, endsWithOff) = (entries, isOff)
    }

    public var upstreams: [Upstream] { entries.map(\.upstream) }

    package var fallbacks: [Fallback<Upstream>] {
        entries.map { Fallback($0.upstream, onAnyFailure: $0.fallsBackOnAnyError) }
    }
}

extension UpstreamFailure {
    /// Whether the upstream reported that the resource does not exist.
    public var isNotFound: Bool {
        if case .refused(let refusal) = self { refusal.isNotFound } else { false }
    }
}

/// Routes requests to responders by path. An exact match takes precedence over the longest prefix.
public struct Router: Responder {
    /// A set of paths that a route matches.
    public enum PathMatch: Sendable, Hashable {
        /// Exactly this path.
        case exact(String)
        /// Every path that starts with this prefix, which must end in `/`.
        case prefix(String)

        var path: String {
            switch self {
            case .exact(let path), .prefix(let path): path
            }
        }
    }

    public struct Route: Sendable {
        let location: PathMatch
        let about: String
        let responder: any Responder

        /// The path, or the prefix of all paths, that is served.
        public var path: String { location.path }

        /// `about` describes the route in the 404 response for unknown paths.
        public init(_ location: PathMatch, about: String, _ responder: any Responder) {
            precondition(location.path.hasPrefix("/"), "a route's path starts with /")
            if case .prefix(let path) = location {
                precondition(path.hasSuffix("/"), "a prefix ends with /, so that it ends at a path segment")
            }
            self.location = location
            self.about = about
            self.responder = responder
        }

        /// Returns the same route with a responder in front of this one's.
        package func wrapped(by wrapper: (any Responder) -> any Responder) -> Route {
            Route(location, about: about, wrapper(responder))
        }
    }

    /// The paths, with exact ones first and then prefixes from longest to shortest. `responders` has the same
    /// order.
    private let paths: [[UInt8]]
    private let exactCount: Int
    private let responders: [any Responder]
    private let unknown: Response

    /// Traps if two routes have the same `PathMatch`.
    public init(_ routes: [Route]) {
        precondition(Set(routes.map(\.location)).count == routes.count, "every route has a place of its own")
        var exact: [Route] = []
        var prefixes: [Route] = []
        for route in routes {
            switch route.location {
            case .exact: exact.append(route)
            case .prefix: prefixes.append(route)
            }
        }
        let sorted = exact + prefixes.sorted { $0.path.utf8.count > $1.path.utf8.count }
        paths = sorted.map { Array($0.path.utf8) }
        exactCount = exact.count
        responders = sorted.map(\.responder)
        let served = routes.map { "  \($0.location.path)  \($0.about)" }.joined(separator: "\n")
        unknown = .text(.notFound, "Not found. This node serves these paths:\n" + served)
    }

    public func respond(to request: Request) -> Answer {
        guard let responder = responder(for: request.target) else { return .now(unknown) }
        return responder.respond(to: request)
    }

    public func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        responder(for: target)?.takesUpload(method, target) ?? false
    }

    public func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile? {
        route(for: target).flatMap { responders[$0].publicFile(at: target) }
    }

    /// Returns the responder for a path without a query, or nil if no route matches.
    public func responder(for target: String) -> (any Responder)? {
        var target = target
        return target.withUTF8 { route(for: UnsafeRawBufferPointer($0)) }.map { responders[$0] }
    }

    /// Bytes are compared, not characters: targets are ASCII.
    private func route(for target: UnsafeRawBufferPointer) -> Int? {
        paths.indices.first { index in
            (index >= exactCount || target.count == paths[index].count)
                && ByteSearch.starts(target, with: paths[index])
        }
    }
}

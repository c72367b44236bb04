import HTTPFront
import Support

/// The path of a route, with at most one parameter. `{name}` stands for one segment, as in
/// `/api/v1/rollouts/{name}/plan`, and a final `{name*}` for the rest of the path.
package struct RoutePath: Sendable {
    private enum Parameter {
        case absent
        case segment(followedBy: [String])
        case rest
    }

    /// The whole path, or the part before the parameter.
    private let start: String
    private let parameter: Parameter

    init(_ template: String) {
        start = String(template.prefix { $0 != "{" })
        let segments = template.dropFirst(start.count).split(separator: "/").map(String.init)
        switch segments.first {
        case nil: parameter = .absent
        case "{name*}": parameter = .rest
        default: parameter = .segment(followedBy: Array(segments.dropFirst()))
        }
    }

    /// The place in the router, which the routes with the same start share.
    var location: Router.PathMatch {
        if case .absent = parameter { .exact(start) } else { .prefix(start) }
    }

    /// Returns the path with `name` as its parameter.
    package func text(name: String = "") -> String {
        switch parameter {
        case .absent: start
        case .rest: start + PercentEncoding.encodeQuery(name)
        case .segment(let following):
            start + ([PercentEncoding.encodeQuery(name)] + following).joined(separator: "/")
        }
    }

    /// Returns the parameter in a request's path, or nil if the path does not match. It is empty if there is none.
    func name(in target: String) -> String? {
        guard target.utf8.starts(with: start.utf8) else { return nil }
        let rest = String(decoding: target.utf8.dropFirst(start.utf8.count), as: UTF8.self)
        switch parameter {
        case .absent: return rest.isEmpty ? "" : nil
        case .rest: return rest
        case .segment(let following):
            let segments = rest.split(separator: "/").map {
                String(decoding: PercentEncoding.decode($0) ?? [], as: UTF8.self)
            }
            return segments.dropFirst().elementsEqual(following) ? segments.first : nil
        }
    }
}

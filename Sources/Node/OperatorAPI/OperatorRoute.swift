import Access
import HTTPFront

/// The declaration of one operation that an operator can ask of a node (docs/reference/http.md).
///
/// `OperatorDispatcher` enforces the declaration at the node, and the command's client builds its request from it.
package struct OperatorRoute<Input: Sendable, Output: Sendable>: Sendable {
    package let rules: RouteRules
    package let request: RequestFormat<Input>
    package let response: ResponseFormat<Output>
    let audit: AuditRule<Input, Output>

    /// - Parameters:
    ///   - method: GET includes HEAD.
    ///   - path: a string literal, which tests compare with openapi.yaml.
    ///   - summary: what the route does, such as `lists the pins`, for the response to an unknown path.
    ///   - timeout: how long a command waits. The default is 30 seconds for GET, and otherwise an hour.
    package init(
        _ method: HTTPMethod, _ path: String, summary: String, access: RouteAccess,
        webPages: WebPagePolicy = .refused(noStore: true), request: RequestFormat<Input>,
        response: ResponseFormat<Output>, failures: FailureFormat, timeout: Duration? = nil,
        audit: AuditRule<Input, Output>
    ) {
        rules = RouteRules(
            method: method, path: RoutePath(path), summary: summary, access: access,
            webPages: method == .get ? .unchecked : webPages, uploadLimit: request.uploadLimit,
            failures: failures, timeout: timeout ?? .seconds(method == .get ? 30 : 3600))
        self.request = request
        self.response = response
        self.audit = audit
    }
}

/// The parts of a route's declaration that do not depend on its types.
package struct RouteRules: Sendable {
    package let method: HTTPMethod
    package let path: RoutePath
    let summary: String
    let access: RouteAccess
    let webPages: WebPagePolicy
    let uploadLimit: Int?
    package let failures: FailureFormat
    package let timeout: Duration

    var methods: [HTTPMethod] { method == .get ? [.get, .head] : [method] }
}

/// Who may call a route.
package enum RouteAccess: Sendable {
    /// Every caller that `access.status` admits. The handler filters its output for the caller.
    case statusReaders
    /// A user or token with a role. The text is the purpose that a denial names, such as `to clear alarms`.
    case role(AccessRole, String)
}

/// Whether a web page may call a route. Browsers send stored credentials with the forms of other sites too.
package enum WebPagePolicy: Sendable {
    /// A request with an `Origin` header gets status 403, with `Cache-Control: no-store` if `noStore` is set.
    case refused(noStore: Bool)
    /// Only the node's own pages may call the route. The origin and the input are checked before the login, so that
    /// the form of another site never makes a browser ask for a password.
    case ownPages
    /// For a route that changes nothing, or that no form can call.
    case unchecked
}

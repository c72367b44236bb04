import HTTPFront

extension Request {
    /// The 405 response of a read-only route, or nil if the method is GET or HEAD.
    package var readOnlyRefusal: Answer? {
        if method == .get || method == .head { return nil }
        return .now(
            .text(.methodNotAllowed, "only GET and HEAD are allowed", headers: ["Allow": "GET, HEAD"]))
    }
}

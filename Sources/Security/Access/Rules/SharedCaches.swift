import HTTPFront
import Support
import Upstream

/// Headers that control how HTTP caches between the node and its clients treat a response (RFC 9111, sections
/// 3.5 and 5.2.2).
extension Headers {
    /// Tells other nodes whether the content is publicly available at its origin.
    package mutating func tell(_ access: Visibility) {
        self[NodeHeaders.contentClass] = access == .public ? "public" : "private"
    }

    /// Marks the response as private to the requesting client, without changing its lifetime.
    package mutating func markPrivate() {
        guard self["Cache-Control"] != "no-store" else { return }
        let lifetime = self["Cache-Control"]?.replacing("public, ", with: "")
        self["Cache-Control"] = ["private", lifetime].compactMap(\.self).joined(separator: ", ")
        add("Vary", "Authorization")
    }
}

extension Admission {
    /// Returns whether every client would get content with this visibility.
    package func shares(_ access: Visibility) -> Bool { access == .public && sharesPublic }
}

extension Response {
    /// Adds the content's visibility to the response, and marks it private unless every client would get it.
    package func given(to admission: Admission, as access: Visibility) -> Response {
        var response = self
        response.headers.tell(access)
        if !admission.shares(access) { response.headers.markPrivate() }
        return response
    }
}

extension Answer {
    /// Applies `Response.given(to:as:)` once the response is ready.
    package func given(to admission: Admission, as access: Visibility) -> Answer {
        switch self {
        case .now(let response): .now(response.given(to: admission, as: access))
        case .later(let make): .later { await make().given(to: admission, as: access) }
        }
    }
}

import Support

/// Evaluates conditional requests (RFC 9110 section 13) against the validators of a response.
package enum Conditions {
    package enum Verdict {
        case proceed
        /// 304
        case notModified
        /// 412
        case failed
    }

    /// Evaluates the preconditions in the order of RFC 9110 section 13.2.2. Use it only for GET and HEAD
    /// requests whose response would be 200.
    package static func evaluate(request: Headers, answer: Headers) -> Verdict {
        let etag = answer["ETag"]
        let modified = answer["Last-Modified"].flatMap { HTTPDate($0) }
        if let wanted = request["If-Match"] {
            guard let etag, matches(wanted, etag, weakly: false) else { return .failed }
        } else if let since = request["If-Unmodified-Since"].flatMap({ HTTPDate($0) }), let modified {
            guard modified <= since else { return .failed }
        }
        if let held = request["If-None-Match"] {
            if let etag, matches(held, etag, weakly: true) { return .notModified }
            if held == "*" { return .notModified }
        } else if let since = request["If-Modified-Since"].flatMap({ HTTPDate($0) }), let modified {
            if modified <= since { return .notModified }
        }
        return .proceed
    }

    /// Returns whether `If-Range` is absent or matches a strong validator, so that the range applies (RFC
    /// 9110 section 13.1.5).
    package static func rangeApplies(request: Headers, answer: Headers) -> Bool {
        guard let wanted = request["If-Range"] else { return true }
        if wanted.hasPrefix("\"") { return answer["ETag"] == wanted }
        if wanted.hasPrefix("W/") { return false }
        guard let date = HTTPDate(wanted), let modified = answer["Last-Modified"].flatMap({ HTTPDate($0) })
        else { return false }
        return date == modified
    }

    /// Returns whether a list of entity tags contains `etag`. A weak tag never matches in a strong
    /// comparison.
    static func matches(_ list: String, _ etag: String, weakly: Bool) -> Bool {
        if list == "*" { return true }
        let opaque = etag.hasPrefix("W/") ? etag.dropFirst(2) : Substring(etag)
        if !weakly, opaque.startIndex != etag.startIndex { return false }
        var rest = Substring(list)
        while true {
            rest = rest.drop { $0 == " " || $0 == "\t" || $0 == "," }
            let weak = rest.hasPrefix("W/")
            if weak { rest = rest.dropFirst(2) }
            guard rest.hasPrefix("\""), let end = rest.dropFirst().firstIndex(of: "\"") else { return false }
            if rest[...end] == opaque, weakly || !weak { return true }
            rest = rest[rest.index(after: end)...]
        }
    }
}
